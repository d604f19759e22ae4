- name: 'the id {id} of the namespace {ns} is sent in a path that gateways leave alone'
  table:
    - [ns, id, path]
    - [demo, a~b.c, /v1/demo/objects/a~b.c]
    - [demo, '...', /v1/demo/objects/...]
    - ['agent://demo', task-1, /v1/~/agent~3A~2F~2Fdemo/objects/task-1]
    - [demo, a/history, /v1/~/demo/objects/a~2Fhistory]
    - [a~b, '~2F %2F', /v1/~/a~7Eb/objects/~7E2F~20~252F]
    - [demo, a//../ü, /v1/~/demo/objects/a~2F~2F..~2F~C3~BC]
  steps:
    - path: '{path}'
      query: { at_seq: '3' }
  calls:
    - call: at
      ns: '{ns}'
      id: '{id}'
      moment: 3
      result: {}

- name: 'an older node gets ordinary paths after "{detail}"'
  table:
    - [detail]
    - [This path does not exist. Check the URL.]
    - [There is nothing at this path.]
  steps:
    - path: /v1/~/agent~3A~2F~2Fdemo/objects/task-1
      headers: { idempotency-key: $key }
      answer: { status: 404, code: not_found, json: { detail: '{detail}' } }
    - path: /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers: { idempotency-key: $key }
      json: { body: 1 }
    - path: /v1/agent%3A%2F%2Fdemo/objects/none
      answer: { status: 404, code: not_found }
  client:
    max_retries: 0
  calls:
    - call: put
      object: { id: task-1, body: 1 }
      result: { id: task-1 }
    - call: get
      id: none
      error: { type: NotFoundError }

- name: behind a gateway that decodes paths, an older node causes no missing object, and works after its upgrade
  steps:
    - path: /v1/~/agent~3A~2F~2Fdemo/objects/task-1
      answer:
        &older { status: 404, code: not_found, json: { detail: This path does not exist. Check the URL. } }
    - path: /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer: *older
    - path: /v1/~/agent~3A~2F~2Fdemo/objects/task-1
  calls:
    - call: get
      id: task-1
      error: { type: UnknownRouteError, code: unknown_route }
    - call: get
      id: task-1
      result: { id: task-1 }

- name: an older node gets the ordinary path of a HEAD, whose response has no body
  steps:
    - path: /v1/~/agent~3A~2F~2Fdemo/streams/a
      answer: { status: 404, headers: { x-request-id: r-1 } }
    - path: /v1/agent%3A%2F%2Fdemo/streams/a
      answer: { headers: { content-type: text/plain, stream-next-offset: a5 } }
  calls:
    - call: stream_head
      id: a
      result: { offset: a5 }

- name: the HEAD of a missing stream is not repeated with the ordinary path
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer: &missing { status: 404, code: not_found, headers: { x-agentstate-error: not_found } }
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/a
      answer: *missing
  calls:
    - call: stream_head
      id: a
      error: { type: NotFoundError }

- name: the 404 of a gateway is no missing object, even with the same code
  steps:
    - answer: { status: 404, json: { code: not_found, message: no such service } }
    - request: DELETE /v1/agent%3A%2F%2Fdemo/streams/a
      answer: { status: 404, text: <html>no</html> }
  calls:
    - call: get
      id: task-1
      error: { type: UnknownRouteError, code: '' }
    - call: stream_delete
      id: a
      error: { type: UnknownRouteError }

- name: after 502, a write is retried with its idempotency key
  steps:
    - headers: { idempotency-key: $key }
      answer: &bad { status: 502, text: <h1>502 Bad Gateway</h1> }
    - headers: { idempotency-key: $key }
      answer: *bad
    - headers: { idempotency-key: $key }
  calls:
    - call: put
      object: { id: task-1, body: 1 }
      result: { id: task-1 }

- name: the 404 of a gateway counts as 502 on a route that has worked, and on no other
  client:
    max_retries: 1
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/a
    - headers: { idempotency-key: $key }
      answer: &withdrawn { status: 404, text: 404 page not found }
    - headers: { idempotency-key: $key }
    - answer: *withdrawn
    - answer: *withdrawn
    - request: DELETE /v1/agent%3A%2F%2Fdemo/objects/a
      answer: *withdrawn
    - answer: { status: 404, code: unknown_route }
  calls:
    - { call: put, object: { id: a } }
    - { call: put, ns: other, object: { id: b }, result: {} }
    - { call: put, object: { id: a }, error: { type: OutcomeUnknownError, status: 502 } }
    - { call: delete, id: a, error: { type: UnknownRouteError } }
    - { call: put, object: { id: a }, error: { type: UnknownRouteError } }

- name: a watch continues after a gateway has removed its route
  client:
    max_retries: 0
  steps:
    - answer:
        stream: [{ bookmark: 4 }, { id: 5, put: a }, { end: true }]
    - answer: *withdrawn
    - answer: *withdrawn
    - answer:
        stream: [{ id: 6, put: b }]
  calls:
    - call: watch
      take: 2
      result: [{ id: a }, { id: b }]

- name: after 502, the next endpoint is used
  servers: 2
  steps:
    - server: 0
      answer: *bad
    - server: 1
  calls:
    - call: get
      id: task-1
      result: { id: task-1 }

- name: after 504, the next endpoint is used
  servers: 2
  steps:
    - server: 0
      answer: { status: 504, text: <h1>504 Gateway Time-out</h1> }
    - server: 1
  calls:
    - call: get
      id: task-1
      result: { id: task-1 }

- name: after the last 502, the outcome is unknown
  client:
    max_retries: 1
  steps:
    - answer: *bad
    - answer: *bad
  calls:
    - call: delete
      id: task-1
      error: { type: OutcomeUnknownError, status: 502 }

- name: the first request of a watch or of a stream read is retried after 502
  steps:
    - answer: *bad
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream: [{ bookmark: 4 }, { id: 5, put: a }]
    - answer: *bad
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers: { content-type: text/plain, stream-next-offset: a5, stream-closed: 'true' }
        text: hello
  calls:
    - call: watch
      take: 1
      result: [{ id: a }]
    - call: stream_read
      id: a
      result: [hello]

- name: 'the id {id} is sent in a tilde path, and never to an older node'
  table:
    - [id, path]
    - ['.', /v1/~/demo/objects/~2E]
    - ['..', /v1/~/demo/objects/~2E~2E]
  steps:
    - path: '{path}'
    - path: '{path}'
      answer: *older
  calls:
    - call: get
      ns: demo
      id: '{id}'
      result: {}
    - call: delete
      ns: demo
      id: '{id}'
      error: { type: ConfigurationError }
