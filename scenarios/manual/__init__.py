"""Runs the commands of the tutorial and the runbooks, and checks links."""
