"""Tests and benchmarks on temporary Cassandra nodes."""
