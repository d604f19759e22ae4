# Only tokens of an identity provider, without a signing key.
oidc:
  only: true
  issuers:
    - issuer: https://id.example.com
      audience: agentstate
      max_bytes: 1048576
      rules:
        - when: { groups: platform }
          ns: ['admin://global']
          ops: [ADMIN]
        - roles: ['{groups}']
ingress:
  enabled: true
