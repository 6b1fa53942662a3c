"""The files from which a stack installs the operators, and builds the control plane's image."""
