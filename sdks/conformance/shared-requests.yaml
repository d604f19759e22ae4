- name: concurrent writes share a request, and each has its own condition and result
  steps:
    - &announcement
      request: GET /v1/agent%3A%2F%2Fdemo/objects/first
      answer:
        headers: { x-agentstate-calls: '256' }
        object: {}
    - request: POST /v1/agent%3A%2F%2Fdemo/calls
      headers:
        content-type: application/vnd.agentstate.calls
        idempotency-key: $key
      calls:
        - { op: put, id: a/ü, json: { body: "one\ntwo" } }
        - { op: put, id: b, headers: { if-match: '"7"' }, json: { body: 2 } }
        - { op: put, json: { body: 3 } }
        - { op: delete, id: c }
        - { op: batch, json: { ops: [{ op: delete, id: d }] } }
      answer:
        results:
          - { commit_seq: 13, object: { id: a/ü, commit_seq: 13 } }
          - { status: 412, code: precondition_failed, json: { current_commit_seq: 9 } }
          - { commit_seq: 14, object: { id: generated, commit_seq: 14 } }
          - { status: 204, commit_seq: 15 }
          - { status: 404, code: not_found }
  calls:
    - &first { call: get, id: first }
    - call: together
      calls:
        - { call: put, object: { id: a/ü, body: "one\ntwo" }, result: { commit_seq: 13 } }
        - call: put
          object: { id: b, body: 2 }
          options: { if_match: 7 }
          error: { type: PreconditionFailedError, request_id: r-1, problem: { current_commit_seq: 9 } }
        - { call: put, object: { body: 3 }, result: { id: generated } }
        - { call: delete, id: c, result: { commit_seq: 15 } }
        - { call: batch, operations: [{ op: delete, id: d }], error: { type: NotFoundError } }

- name: concurrent gets share a request without an idempotency key
  steps:
    - *announcement
    - request: POST /v1/agent%3A%2F%2Fdemo/calls
      query: {}
      headers: { idempotency-key: null }
      calls: [{ op: get, id: a }, { op: get, id: b }]
      answer:
        results: [{ object: { id: a } }, { status: 404, code: not_found }]
  calls:
    - *first
    - call: together
      calls:
        - { call: get, id: a, result: { id: a } }
        - { call: get, id: b, error: { type: NotFoundError } }

- name: a call without others uses its ordinary route
  steps:
    - *announcement
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/a
      headers: { idempotency-key: $key }
  calls:
    - *first
    - { call: put, object: { id: a, body: 1 } }

- name: calls share no request if {reason}
  table:
    - [reason, announced, share]
    - [the server does not announce the route, x-other, true]
    - [the option is off, x-agentstate-calls, false]
  client:
    share_requests: '{share}'
  steps:
    - answer:
        headers: { '{announced}': '256' }
        object: {}
    - &ordinary
      json: { body: 1 }
      headers: { idempotency-key: '!$key' }
    - *ordinary
  calls:
    - *first
    - &two-puts
      call: together
      calls:
        - &put { call: put, object: { id: a, body: 1 }, result: { commit_seq: 12 } }
        - { call: put, object: { id: b, body: 1 }, result: { commit_seq: 12 } }

- name: calls with their own idempotency key use their ordinary routes
  steps:
    - *announcement
    - &own-key
      json: { body: 1 }
      headers: { idempotency-key: mine }
    - *own-key
  calls:
    - *first
    - call: together
      calls:
        - { call: put, object: { id: a, body: 1 }, options: { idempotency_key: mine } }
        - { call: put, object: { id: b, body: 1 }, options: { idempotency_key: mine } }

- name: each retry of a shared request has the same key and the same body
  steps:
    - *announcement
    - { headers: &key { idempotency-key: $key }, same_body: first, answer: { fault: reset } }
    - { headers: *key, same_body: first, answer: { status: 504, code: timeout } }
    - { headers: *key, same_body: first, answer: { status: 429, code: rate_limited } }
    - { headers: *key, same_body: first, answer: { fault: half, results: &stored [object: {}, object: {}] } }
    - { headers: *key, same_body: first, answer: { results: *stored } }
    - { headers: { idempotency-key: '!$key' }, same_body: first, answer: { results: *stored } }
  calls: [*first, *two-puts, *two-puts]

- name: a call that {reason} is sent again alone, with a new key
  table:
    - [reason, result]
    - [exceeds the rate limit, { status: 429, code: rate_limited, headers: { retry-after: '0' } }]
    - [does not fit into the response, { alone: true }]
  steps:
    - *announcement
    - headers: *key
      answer:
        results: [object: {}, '{result}']
    - *ordinary
  calls: [*first, *two-puts]

- name: a write with an unknown outcome is not sent again with a new key
  steps:
    - *announcement
    - answer:
        results: [object: {}, { status: 504, code: timeout }]
  calls:
    - *first
    - call: together
      calls:
        - *put
        - { call: put, object: { id: b, body: 1 }, error: { type: OutcomeUnknownError } }

- name: if {server} refuses the route, these and later calls use their ordinary routes
  table:
    - [server, answer]
    - [an older node, { status: 404, code: unknown_route }]
    - [a firewall, { status: 403, text: Forbidden }]
    - [a gateway with a list of methods, { status: 405, text: '' }]
    - [a gateway with a small limit, { status: 413, text: '' }]
    - [a gateway with a login page, { status: 302, headers: { location: /login }, text: '' }]
  steps:
    - *announcement
    - { headers: *key, answer: { status: 503, code: no_leader } }
    - { headers: *key, answer: '{answer}' }
    - *ordinary
    - *ordinary
    - *ordinary
    - *ordinary
  calls: [*first, *two-puts, *two-puts]

- name: after a gateway has removed all routes, calls that have only shared requests are retried
  steps:
    - *announcement
    - answer:
        results: [object: {}, object: {}]
    - answer: &withdrawn { status: 404, text: 404 page not found }
    - answer: *withdrawn
    - *ordinary
    - *ordinary
  calls: [*first, *two-puts, *two-puts]

- name: after {failure}, a refused request is repeated and its writes never get new keys
  table:
    - [failure, answer]
    - [a lost response, { fault: reset }]
    - [a timeout, { status: 504, code: timeout }]
    - [the 503 of a gateway, { status: 503, text: '' }]
  client:
    max_retries: 2
  steps:
    - *announcement
    - { headers: *key, same_body: first, answer: '{answer}' }
    - &refused { headers: *key, same_body: first, answer: { status: 404, code: unknown_route } }
    - *refused
  calls:
    - *first
    - call: together
      calls:
        - { call: put, object: { id: a, body: 1 }, error: { type: ConnectionError } }
        - { call: put, object: { id: b, body: 1 }, error: { type: ConnectionError } }

- name: a response with too few results fails its writes
  steps:
    - *announcement
    - answer:
        results: [object: {}]
  calls:
    - *first
    - call: together
      calls:
        - { call: put, object: { id: a, body: 1 }, error: { type: ProtocolError } }
        - { call: put, object: { id: b, body: 1 }, error: { type: ProtocolError } }

- name: the limit for responses applies to each call
  client:
    max_response_bytes: 400
  steps:
    - *announcement
    - answer:
        results:
          - object: {}
          - object: {}
          - object:
              body: €€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€
  calls:
    - *first
    - call: together
      calls:
        - &get { call: get, id: a, result: { commit_seq: 12 } }
        - *get
        - { call: get, id: b, error: { type: ProtocolError } }

- name: a session reads the writes of a shared request
  client:
    session: true
  steps:
    - *announcement
    - answer:
        results: [{ commit_seq: 21, object: {} }, { commit_seq: 20, object: {} }]
    - request: POST /v1/agent%3A%2F%2Fdemo/calls
      query: { consistency: stale, min_seq: '21' }
      answer: { results: *stored }
  calls:
    - *first
    - *two-puts
    - { call: together, calls: [*get, *get] }

- name: a call whose tenant has left the region during the request follows it alone
  steps:
    - *announcement
    - answer:
        results: [object: {}, { status: 451, code: region_not_allowed }]
    - *ordinary
  calls: [*first, *two-puts]
