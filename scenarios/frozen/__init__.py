"""Generates the frozen databases of a release."""
