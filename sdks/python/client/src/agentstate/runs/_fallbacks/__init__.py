"""Support for released programs and workers. docs/reference/runs.md and upgrade.md describe the fallbacks."""
