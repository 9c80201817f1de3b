"""Tests of replication and migration between Temporal Server and Meridian."""
