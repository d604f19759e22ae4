- name: several objects are returned in the order of their ids, with null for those that do not exist
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/get
      json:
        ids: [b, none, a]
      answer:
        json:
          - { id: b, ns: 'agent://demo', body: 1, commit_seq: 12 }
          - null
          - { id: a, ns: 'agent://demo', body: 2, commit_seq: 13 }
  calls:
    - call: get_many
      ids: [b, none, a]
      result:
        - id: b
          body: 1
        - null
        - id: a

- name: objects that are too large for one response are requested in parts
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/get
      json:
        ids: [a, b, c]
      answer:
        status: 413
        code: payload_too_large
    - request: POST /v1/agent%3A%2F%2Fdemo/get
      json:
        ids: [a, b]
      answer:
        json: [null, null]
    - request: POST /v1/agent%3A%2F%2Fdemo/get
      json:
        ids: [c]
      answer:
        status: 413
        code: payload_too_large
  calls:
    - call: get_many
      ids: [a, b, c]
      error:
        type: PayloadTooLargeError

- name: a count is read from the header of a query
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/query
      json:
        type: task
        id:
          gt: a
        count: true
        fields: []
        limit: 1
      answer:
        objects: [{}]
        headers:
          x-total-count: '1234'
  calls:
    - call: count
      filter:
        type: task
        id:
          gt: a
      result: 1234

- name: the prefixes of ids are listed in pages
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/prefixes
      query:
        prefix: a/
        delimiter: '/'
        limit: '100'
      answer:
        json: [x]
        headers:
          x-next-cursor: more
    - request: GET /v1/agent%3A%2F%2Fdemo/prefixes
      query:
        prefix: a/
        delimiter: '/'
        limit: '100'
        cursor: more
      answer:
        json: [y]
  calls:
    - call: prefixes
      options:
        prefix: a/
        delimiter: '/'
      result: [x, y]

- name: a deletion by a filter is a single write, and reports whether more objects match
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/delete
      headers:
        idempotency-key: $key
      json:
        tags:
          status: done
      answer:
        status: 504
        code: timeout
    - request: POST /v1/agent%3A%2F%2Fdemo/delete
      headers:
        idempotency-key: $key
      json:
        tags:
          status: done
      answer:
        json:
          deleted: 10000
          commit_seq: 20
          more: true
  calls:
    - call: delete_matching
      filter:
        tags:
          status: done
      result:
        deleted: 10000
        commit_seq: 20
        more: true

- name: the deletion of all objects is repeated until none is left, each time with its own idempotency key
  steps:
    - request: DELETE /v1/agent%3A%2F%2Fdemo
      headers:
        idempotency-key: mine-1
      answer:
        json:
          deleted: 20000
          commit_seq: 20
          more: true
    - request: DELETE /v1/agent%3A%2F%2Fdemo
      headers:
        idempotency-key: mine-2
      answer:
        json:
          deleted: 5
          commit_seq: 21
          more: false
  calls:
    - call: delete_all
      options:
        idempotency_key: mine
      result:
        deleted: 20005
        commit_seq: 21
        more: false

- name: namespaces are listed with their totals
  steps:
    - request: GET /v1/namespaces
      query:
        prefix: agent://team-
        limit: '100'
      answer:
        json:
          - ns: agent://team-1
            objects: 3
            bytes: 900
  calls:
    - call: namespaces
      options:
        prefix: agent://team-
      result:
        - ns: agent://team-1
          objects: 3
          bytes: 900

- name: an erasure is polled until it has a receipt
  steps:
    - request: POST /v1/a/erase
      answer:
        status: 202
        json: &queued { id: '7', ns: a, started_at: t1, objects: 1, versions: 2, state: queued }
    - request: GET /v1/a/erasures/7
      answer:
        json: *queued
    - request: GET /v1/a/erasures/7
      answer:
        json:
          &done {
            id: '7',
            ns: a,
            started_at: t1,
            objects: 1,
            versions: 2,
            state: done,
            receipt:
              { completed_at: t3, nodes: [{ node: n, region: r, erased_at: t2 }], not_covered: [backups] },
          }
  calls:
    - call: erase
      ns: a
      filter: { prefix: ada/ }
      options: { wait: true }
      result: *done
