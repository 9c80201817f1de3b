"""A test and a benchmark on a temporary MySQL server."""
