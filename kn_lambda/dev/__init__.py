"""`kn-lambda dev`: runs functions on this machine, without a platform."""
