apiVersion: v2
name: agentstate
description: A clustered state store for AI agents
type: application
version: 0.4.0
appVersion: 0.4.0
maintainers:
  - name: AgentState
