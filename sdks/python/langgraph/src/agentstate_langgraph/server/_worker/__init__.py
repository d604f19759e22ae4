"""Executes the runs of the API."""
