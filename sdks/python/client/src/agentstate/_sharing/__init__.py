"""Lets concurrent calls share a request; see ADR 0175."""
