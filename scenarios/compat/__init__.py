"""Compares the API of Meridian with that of Temporal Server."""
