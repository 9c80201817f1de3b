"""Starts clusters, databases and other processes for every suite. It imports no suite."""
