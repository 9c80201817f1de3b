"""End-to-end tests. Run each from the root of the checkout: `python -m scenarios.trial.run`."""
