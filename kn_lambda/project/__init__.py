"""Reads the folders of functions: their names, their function.yaml and the files to upload."""
