# Adds nothing, because compose.yaml has the witness. Commands that name this file keep working.
services: {}
