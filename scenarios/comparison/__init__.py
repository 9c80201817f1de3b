"""Benchmarks against an earlier commit, Temporal Server and Restate."""
