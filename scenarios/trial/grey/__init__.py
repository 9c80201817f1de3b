"""The matrix of grey failures. See docs/internals/application-trial.md."""
