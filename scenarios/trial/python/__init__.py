"""The trial's application. These programs run as files, and import nothing from `scenarios`."""
