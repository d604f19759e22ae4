"""The pure state machine of an attempt. It mirrors that of the TypeScript SDK; see sdks/runs/replay-cases.yaml."""
