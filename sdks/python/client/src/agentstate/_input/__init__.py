"""Checks and encodes the values that a program passes."""
