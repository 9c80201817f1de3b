"""Tests of Temporal's Web UI in a browser."""
