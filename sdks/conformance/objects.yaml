- name: put sends an object to the path of its id and returns the stored version
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
      query: {}
      headers:
        content-type: application/json
        idempotency-key: $key
        if-match: null
        if-none-match: null
        authorization: null
      json:
        body:
          status: running
        tags:
          a: b
      answer:
        headers:
          x-commit-seq: '12'
          etag: '"12"'
        object:
          body:
            status: running
          tags:
            a: b
  calls:
    - call: put
      object:
        id: task-1
        body:
          status: running
        tags:
          a: b
      result:
        id: task-1
        commit_seq: 12
        body:
          status: running
        tags:
          a: b
        type: object

- name: put without an id lets the server generate one
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/objects
      json:
        body: 1
        type: task
        ttl_seconds: 60
        parents: [p]
      answer:
        object:
          id: 01ARZ3NDEKTSV4RRFFQ69G5FAV
          commit_seq: 13
  calls:
    - call: put
      object:
        body: 1
        type: task
        ttl_seconds: 60
        parents: [p]
      result:
        id: 01ARZ3NDEKTSV4RRFFQ69G5FAV
        commit_seq: 13

- name: a write with a token that lacks GET returns only the id and the version
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        json:
          id: task-1
          ns: agent://demo
          commit_seq: 12
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        json:
          id: task-1
          ns: agent://demo
          commit_seq: 12
    - request: POST /v1/agent%3A%2F%2Fdemo/batch
      answer:
        json:
          commit_seq: 12
          results:
            - id: task-1
              ns: agent://demo
              commit_seq: 12
  calls:
    - call: put
      object:
        id: task-1
        body: 1
      result:
        id: task-1
        ns: agent://demo
        commit_seq: 12
    - call: patch
      id: task-1
      patch:
        body: 2
      result:
        id: task-1
        ns: agent://demo
        commit_seq: 12
    - call: batch
      operations:
        - op: put
          id: task-1
      result:
        commit_seq: 12
        results:
          - id: task-1
            ns: agent://demo
            commit_seq: 12

- name: ids and namespaces are each encoded as one path segment
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/a%2Fb%20%C3%BC%3F%23
      answer:
        object:
          id: a/b ü?#
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/a%2Fb%20%C3%BC%3F%23
      query: {}
      answer:
        object:
          id: a/b ü?#
  calls:
    - call: put
      object:
        id: a/b ü?#
        body: 1
      result:
        id: a/b ü?#
    - call: get
      id: a/b ü?#
      result:
        id: a/b ü?#

- name: an id that a path cannot contain is rejected before any request
  steps: []
  calls:
    - call: get
      id: ''
      error:
        type: ConfigurationError

- name: the token is sent in the Authorization header
  client:
    token: t0k.e_n-x
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        authorization: Bearer t0k.e_n-x
  calls:
    - call: get
      id: task-1
      result:
        id: task-1

- name: get can read an earlier version or a replica
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      query:
        at_seq: '5'
      answer:
        object:
          commit_seq: 5
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      query:
        at: '2026-11-23T09:00:00Z'
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      query:
        at_seq: '7'
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      query:
        consistency: stale
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      query:
        consistency: stale
        min_seq: '9'
  calls:
    - call: get
      id: task-1
      options:
        at_seq: 5
      result:
        commit_seq: 5
    - call: get
      id: task-1
      options:
        at: '2026-11-23T09:00:00Z'
      result: {}
    - call: at
      id: task-1
      moment: 7
      result: {}
    - call: get
      id: task-1
      options:
        consistency: stale
      result: {}
    - call: get
      id: task-1
      options:
        consistency: stale
        min_seq: 9
      result: {}

- name: delete returns the commit position
  steps:
    - request: DELETE /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        if-match: '"12"'
        idempotency-key: $key
      answer:
        status: 204
        headers:
          x-commit-seq: '14'
  calls:
    - call: delete
      id: task-1
      options:
        if_match: 12
      result:
        commit_seq: 14

- name: merge patches and JSON patches have different content types
  steps:
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        content-type: application/merge-patch+json
      json:
        body:
          a: 1
        tags:
          x: null
      answer:
        object:
          body:
            a: 1
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        content-type: application/json-patch+json
      json:
        - op: replace
          path: /body/a
          value: 2
      answer:
        object:
          body:
            a: 2
  calls:
    - call: patch
      id: task-1
      patch:
        body:
          a: 1
        tags:
          x: null
      result:
        body:
          a: 1
    - call: patch
      id: task-1
      patch:
        - op: replace
          path: /body/a
          value: 2
      result:
        body:
          a: 2

- name: list fetches all pages
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects
      query:
        prefix: t-
        limit: '2'
      answer:
        headers:
          x-commit-seq: '9'
          x-next-cursor: c 1
        objects:
          - id: a
            commit_seq: 1
          - id: b
            commit_seq: 2
    - request: GET /v1/agent%3A%2F%2Fdemo/objects
      query:
        prefix: t-
        limit: '2'
        cursor: c 1
      answer:
        headers:
          x-commit-seq: '9'
        objects:
          - id: c
            commit_seq: 3
  calls:
    - call: list
      options:
        prefix: t-
        page_size: 2
      result:
        - id: a
        - id: b
        - id: c

- name: a limit applies across all pages
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects
      query:
        limit: '2'
      answer:
        headers:
          x-commit-seq: '9'
          x-next-cursor: c1
        objects:
          - id: a
            commit_seq: 1
          - id: b
            commit_seq: 2
    - request: GET /v1/agent%3A%2F%2Fdemo/objects
      query:
        limit: '1'
        cursor: c1
      answer:
        headers:
          x-commit-seq: '9'
          x-next-cursor: c2
        objects:
          - id: c
            commit_seq: 3
  calls:
    - call: list
      options:
        limit: 3
        page_size: 2
      result:
        - id: a
        - id: b
        - id: c

- name: query sends its conditions and fetches all pages
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/query
      query: {}
      json:
        tags:
          p: high
        where:
          $.n:
            gt: 1
        order: -commit_seq
        limit: 100
      answer:
        headers:
          x-commit-seq: '9'
          x-next-cursor: c1
        objects:
          - id: a
            commit_seq: 1
    - request: POST /v1/agent%3A%2F%2Fdemo/query
      query: {}
      json:
        tags:
          p: high
        where:
          $.n:
            gt: 1
        order: -commit_seq
        limit: 100
        cursor: c1
      answer:
        headers:
          x-commit-seq: '9'
        json: []
  calls:
    - call: query
      query:
        tags:
          p: high
        where:
          $.n:
            gt: 1
        order: -commit_seq
      result:
        - id: a

- name: history returns versions and deletions
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1/history
      query:
        limit: '100'
      answer:
        headers:
          x-commit-seq: '14'
        json:
          - deleted: true
            id: task-1
            commit_seq: 14
            ts: '2026-11-23T09:00:00.000Z'
          - id: task-1
            ns: agent://demo
            type: object
            body: null
            tags: {}
            parents: []
            commit: c0ffee
            commit_seq: 12
            created_seq: 12
            created_at: '2026-11-22T09:00:00.000Z'
            ts: '2026-11-23T09:00:00.000Z'
  calls:
    - call: history
      id: task-1
      result:
        - deleted: true
          commit_seq: 14
        - commit_seq: 12
          created_at: '2026-11-22T09:00:00.000Z'

- name: a batch is a single write
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/batch
      headers:
        idempotency-key: $key
      json:
        ops:
          - op: put
            id: a
            body: 1
            if_none_match: '*'
          - op: delete
            id: b
            if_match: 3
          - op: check
            id: c
            if_match: 4
      answer:
        headers:
          x-commit-seq: '20'
        json:
          commit_seq: 20
          results:
            - id: a
              commit_seq: 20
            - id: b
  calls:
    - call: batch
      operations:
        - op: put
          id: a
          body: 1
          if_none_match: '*'
        - op: delete
          id: b
          if_match: 3
        - op: check
          id: c
          if_match: 4
      result:
        commit_seq: 20
