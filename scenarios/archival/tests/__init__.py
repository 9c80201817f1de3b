"""The tests that `scenarios.archival.run` selects by name."""
