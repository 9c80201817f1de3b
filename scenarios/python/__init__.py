"""Tests with the official Python SDK."""
