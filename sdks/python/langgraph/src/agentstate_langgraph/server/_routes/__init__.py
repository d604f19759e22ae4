"""The routes of the API. Each takes a ``Call``, and asks it for permission before it reads or writes."""
