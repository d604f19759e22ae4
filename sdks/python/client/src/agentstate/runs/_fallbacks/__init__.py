"""Support for released programs and workers. sdks/runs/DESIGN.md and upgrade.md describe the fallbacks."""
