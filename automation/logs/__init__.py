"""Function logs, which are read from pods and retained for some days after the pods are gone."""
