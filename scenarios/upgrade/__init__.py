"""Tests of upgrades from the released binaries."""
