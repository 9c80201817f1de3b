"""Checks of the packages, the image, the chart and the deployment guides."""
