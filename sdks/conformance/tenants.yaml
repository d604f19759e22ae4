- name: later requests of a tenant go straight to its region, and follow it back
  servers: 2
  steps:
    - &use-eu
      server: 0
      answer: { status: 451, code: region_not_allowed, json: { region: us, allowed_regions: [eu] } }
    - server: 1
    - server: 1
    - { server: 0, request: GET /v1/other/objects/a }
    - &use-us
      server: 1
      answer: { status: 451, code: region_not_allowed, json: { region: eu, allowed_regions: [us] } }
    - server: 0
    - server: 0
  calls:
    - &put { call: put, object: { id: a, body: 1 }, result: {} }
    - *put
    - &other { call: get, ns: other, id: a, result: {} }
    - *put
    - *put

- name: a request returns to a region that has refused it before its tenant moved there
  servers: 2
  steps: [*use-eu, *use-us, server: 0]
  calls: [*put]

- name: a request fails if two regions keep referring its tenant to each other
  servers: 2
  client: { max_retries: 1 }
  steps: [*use-eu, *use-us, *use-eu, *use-us]
  calls:
    - { call: get, id: a, error: { type: RegionNotAllowedError } }

- name: a moving tenant uses its old region until the hand-over, and other tenants keep their node
  servers: 2
  steps:
    - server: 0
      answer:
        status: 503
        code: not_ready
        headers: { x-agentstate-region: us }
        json: { serving_regions: [eu] }
    - server: 1
    - { server: 0, request: GET /v1/other/objects/a }
    - *use-us
    - server: 0
  calls: [*put, *other, *put]

- name: a tenant leaves its known region if that fails
  servers: 2
  steps: [*use-eu, server: 1, { server: 1, answer: { status: 503, code: no_leader } }, server: 0]
  calls: [*put, *put]

- name: the settings of tenants are polled until they are active
  steps:
    - request: PUT /admin/namespaces/t%2Fa
      json: &settings { regions: [eu], quota: { objects: 5 } }
      answer: &moving { json: { ns: t/a, state: moving } }
    - { request: GET /admin/namespaces/t%2Fa, answer: *moving }
    - answer: { json: &active { ns: t/a, state: active, regions: [eu] } }
    - { request: GET /admin/namespaces, answer: { json: [*active] } }
  calls:
    - { call: set_settings, ns: t/a, settings: *settings, options: { wait: true }, result: *active }
    - { call: list_settings, result: [*active] }

- name: the deletion of tenants' settings is confirmed only on request, and survives a lost response
  steps:
    - { request: DELETE /admin/namespaces/a, query: {}, answer: { status: 409, code: conflict } }
    - { query: { confirm: 'true' }, answer: { fault: reset } }
    - answer: { status: 404, code: not_found }
  calls:
    - { call: delete_settings, ns: a, error: { type: ConflictError } }
    - { call: delete_settings, ns: a, options: { confirm: true }, result: null }

- name: the rewind of a tenant is repeated with the same key
  steps:
    - request: POST /v1/a/rewind
      json: { at_seq: 0 }
      headers: { idempotency-key: $key }
      answer: { fault: reset }
    - headers: { idempotency-key: $key }
      answer:
        json: &rewind
          at_seq: 0
          undo_seq: 7
          commit_seq: 8
          added: 0
          changed: 0
          removed: 2
          expired: 0
          stopped_runs: 1
          streams: [s]
          more_streams: false
          skipped_threads: [thread/t]
          more_skipped_threads: false
  calls:
    - { call: rewind, ns: a, options: { at_seq: 0 }, result: *rewind }

- name: the removal of a tenant is polled until it has a receipt
  steps:
    - request: POST /admin/namespaces/a/removal
      answer:
        status: 202
        json: { id: '7', ns: a, started_at: t1, objects: 1, versions: 2, state: queued }
    - request: GET /admin/namespaces/a/removal
      answer:
        json: &done
          id: '7'
          ns: a
          started_at: t1
          objects: 1
          versions: 2
          state: done
          receipt: { completed_at: t2, nodes: [], not_covered: [backups] }
  calls:
    - { call: remove_namespace, ns: a, options: { wait: true }, result: *done }
