"""Tests of archival to files and object stores."""
