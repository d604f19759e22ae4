- name: a claim returns objects with leases that protect writes, or an empty list
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/claim
      json:
        owner: w
        ttl: 60
        filter:
          type: task
        limit: 2
        wait_seconds: 3
      headers:
        idempotency-key: $claim
      answer:
        json:
          - object:
              id: task-1
              ns: agent://demo
              body: 1
              commit_seq: 7
              attempts: 1
            lease:
              key: task-1
              owner: w
              token: 7
              expires_at: '2099-01-01T00:00:00.000Z'
    - request: POST /v1/agent%3A%2F%2Fdemo/claim
      headers:
        idempotency-key: '!$claim'
      answer:
        status: 204
    - request: POST /v1/agent%3A%2F%2Fdemo/lease/release
      answer:
        status: 204
  calls:
    - call: claim
      options:
        owner: w
        ttl_seconds: 60
        filter:
          type: task
        limit: 2
        wait_ms: 2100
      result:
        - object:
            id: task-1
            attempts: 1
          lease:
            key: task-1
            token: 7
    - call: claim
      result: []
    - call: release
      key: task-1

- name: a worker writes its result with {request} while it holds the lease, and ends with a final error
  table:
    - [returns, request, json, answer]
    - - type: done
        body:
          pages: 1
      - PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      - type: done
        body:
          pages: 1
        attempts: 0
      - object: {}
    - - - op: delete
          id: task-1
      - POST /v1/agent%3A%2F%2Fdemo/batch
      - ops:
          - op: delete
            id: task-1
            if_match: 7
      - json:
          commit_seq: 8
          results:
            - id: task-1
              deleted: true
              commit_seq: 8
  steps:
    - &claim
      request: POST /v1/agent%3A%2F%2Fdemo/claim
      answer:
        json:
          - object:
              id: task-1
              ns: agent://demo
              body: 1
              commit_seq: 7
              attempts: 1
              ts: '2026-11-23T09:00:00.000Z'
            lease:
              key: task-1
              owner: w
              token: 7
              expires_at: '2099-01-01T00:00:00.000Z'
    - request: '{request}'
      json: '{json}'
      headers:
        if-resource: task-1
        if-fence: '7'
      answer: '{answer}'
    - &release
      request: POST /v1/agent%3A%2F%2Fdemo/lease/release
      json:
        key: task-1
        owner: w
        token: 7
      answer:
        status: 204
    - &denied
      request: POST /v1/agent%3A%2F%2Fdemo/claim
      answer:
        status: 403
        code: operation_denied
  calls:
    - call: work
      returns: '{returns}'
      error:
        type: PermissionDeniedError

- name: a worker deletes a task without a result
  steps:
    - *claim
    - request: DELETE /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        if-match: '"7"'
        if-resource: task-1
        if-fence: '7'
      answer:
        status: 204
    - *release
    - *denied
  calls:
    - call: work
      error:
        type: PermissionDeniedError

- name: a worker abandons a task after the last attempt, with the reason
  steps:
    - *claim
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      json:
        tags:
          work: failed
          error: no such page
        not_before: '9999-12-31T23:59:59.000Z'
      headers:
        if-resource: task-1
        if-fence: '7'
    - *release
    - *denied
  calls:
    - call: work
      options:
        max_attempts: 1
      raises: no such page
      error:
        type: PermissionDeniedError

- name: a worker postpones a task that failed
  steps:
    - *claim
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        if-resource: task-1
        if-fence: '7'
    - *release
    - *denied
  calls:
    - call: work
      raises: no such page
      error:
        type: PermissionDeniedError

- name: a worker that loses its lease stops the handler and writes nothing
  steps:
    - *claim
    - request: POST /v1/agent%3A%2F%2Fdemo/lease/renew
      answer:
        status: 409
        code: lease_lost
    - *denied
  calls:
    - call: work
      options:
        ttl_seconds: 1
      waits: true
      returns:
        type: done
      error:
        type: PermissionDeniedError

- name: a worker leaves a task that was written during its run, and starts its count again
  steps:
    - *claim
    - &replaced
      headers:
        if-match: '"7"'
      answer:
        status: 412
        code: precondition_failed
    - *replaced
    - request: PATCH /v1/agent%3A%2F%2Fdemo/objects/task-1
      json:
        attempts: 0
      headers:
        if-match: null
        if-fence: '7'
    - *release
    - *denied
  calls:
    - call: work
      error:
        type: PermissionDeniedError

- name: a worker that can't record a failure doesn't release the task, which it would claim again at once
  steps:
    - *claim
    - &not_written
      headers:
        if-fence: '7'
      answer:
        status: 403
        code: operation_denied
    - *not_written
    - *denied
  calls:
    - call: work
      error:
        type: PermissionDeniedError
