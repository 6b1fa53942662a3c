"""Function logs, which are read from pods and retained for several days after the pods are deleted."""
