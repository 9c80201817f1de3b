"""The application trial. See docs/internals/application-trial.md."""
