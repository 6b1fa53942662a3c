"""The cost of a result on real Knative."""
