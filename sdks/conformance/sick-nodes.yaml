# The timeouts are so long that only probes can end a wait.
- name: a write leaves a silent endpoint with its idempotency key, and later calls stay away
  servers: 2
  client:
    timeout_ms: 600000
  steps:
    - server: 0
      headers: { idempotency-key: $key }
      answer: { fault: late, freezes: true }
    - server: 1
      headers: { idempotency-key: $key }
      answer: { status: 503, code: no_leader }
    - server: 1
      headers: { idempotency-key: $key }
    - server: 1
      request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
  calls:
    - call: put
      object: { id: task-1, body: 1 }
      result: {}
    - call: get
      id: task-1
      result: {}

- name: a slow request to a healthy node continues, and a failed node stays unused while it is not ready
  servers: 2
  not_ready: [0]
  steps:
    - server: 0
      answer: { status: 504, code: timeout }
    - server: 1
      answer: { after_probes: 2, object: {} }
    - server: 1
    - server: 1
    - server: 1
  calls:
    - { call: get, id: task-1, result: {} }
    - { call: get, id: task-1, result: {} }
    - { call: get, id: task-1, result: {} }
    - { call: get, id: task-1, result: {} }

- name: 'a watch resumes on another endpoint if its node {fault}'
  table:
    - [fault, freezes, last]
    - [is silent, true, '']
    - [ends it, false, { event: { type: END, reason: not_current } }]
  servers: 2
  steps:
    - server: 0
      answer:
        freezes: '{freezes}'
        stream: [{ bookmark: 4 }, { id: 5, put: a }, '{last}']
    - server: 1
      headers: { last-event-id: '5' }
      answer:
        stream: [{ id: 6, put: b }]
  calls:
    - call: watch
      options: { silence_ms: 600000 }
      take: 2
      result: [{ id: a }, { id: b }]

- name: 'a renewal tries the next endpoint if the first one {fault}'
  table:
    - [fault, answer]
    - [responds only to probes, { fault: late }]
    - [is outside the region pin, { status: 451, code: region_not_allowed, json: { allowed_regions: [eu] } }]
  servers: 2
  steps:
    - server: 0
      request: POST /v1/agent%3A%2F%2Fdemo/lease/acquire
      answer:
        json: { key: k, owner: w, token: 7, expires_at: '2099-01-01T00:00:00.000Z' }
    - server: 0
      request: POST /v1/agent%3A%2F%2Fdemo/lease/renew
      headers: { idempotency-key: $key }
      answer: '{answer}'
    - server: 1
      request: POST /v1/agent%3A%2F%2Fdemo/lease/renew
      headers: { idempotency-key: $key }
      answer: { status: 403, code: forbidden }
  calls:
    - call: lease
      key: k
      options: { ttl_seconds: 4 }
      result: { token: 7 }
    - call: lost
      key: k
      error: { type: PermissionDeniedError }

- name: after an attempt has timed out, a claim replaces the fencing tokens of the leases that it still holds
  client:
    timeout_ms: 1000
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/claim
      headers: { idempotency-key: $key }
      answer: { fault: late }
    - request: POST /v1/agent%3A%2F%2Fdemo/claim
      headers: { idempotency-key: $key }
      answer:
        json:
          - object:
              &task {
                id: a,
                ns: n,
                type: t,
                body: 1,
                tags: {},
                parents: [],
                commit: c,
                commit_seq: 7,
                created_seq: 1,
                ts: '2026-01-01T00:00:00.000Z',
              }
            lease: { key: a, owner: w, token: 7, expires_at: '2099-01-01T00:00:00.000Z' }
          - object: { <<: *task, id: b }
            lease: &lease { key: b, owner: w, token: 7, expires_at: '2099-01-01T00:00:00.000Z' }
    - json: { key: a, owner: w, token: 7, ttl: 30 }
      answer: { status: 409, code: lease_lost }
    - json: { key: b, owner: w, token: 7, ttl: 30 }
      answer: { json: *lease }
    - request: POST /v1/agent%3A%2F%2Fdemo/lease/acquire
      json: { key: b, owner: w, ttl: 30 }
      answer: { json: { <<: *lease, token: 9 } }
    - json: { key: b, owner: w, token: 9 }
      answer: { status: 204 }
  calls:
    - call: claim
      result: [{ lease: { key: b, token: 9 } }]
    - { call: release, key: b, result: null }

- name: a lease and its writes outlast failures of the token function
  client:
    token_failures: [2, 4]
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/lease/acquire
      answer:
        json: { key: k, owner: w, token: 7, expires_at: '2099-01-01T00:00:00.000Z' }
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
    - request: POST /v1/agent%3A%2F%2Fdemo/lease/renew
      answer: { status: 403, code: forbidden }
  calls:
    - call: lease
      key: k
      options: { ttl_seconds: 3 }
      result: { token: 7 }
    - call: put
      object: { id: task-1, body: 1 }
      options: { lease: k }
      result: {}
    - call: lost
      key: k
      error: { type: PermissionDeniedError }

- name: a worker outlasts a failure of the token function
  client:
    token_failures: [1]
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/claim
      answer: { status: 403, code: forbidden }
  calls:
    - call: work
      error: { type: PermissionDeniedError }

- name: a watch outlasts failures of the token function
  client:
    token_failures: [1, 3]
  steps:
    - answer:
        stream: [{ bookmark: 4 }, { id: 5, put: a }, { end: true }]
    - headers: { last-event-id: '5' }
      answer:
        stream: [{ id: 6, put: b }]
  calls:
    - call: watch
      take: 2
      result: [{ id: a }, { id: b }]
