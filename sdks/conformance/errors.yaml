- name: '{status} {code} is reported as {type} and not retried'
  table:
    - [status, code, type, details]
    - [400, invalid_request, InvalidRequestError, { errors: [{ field: id, reason: too long }] }]
    - [400, invalid_json, InvalidRequestError, {}]
    - [401, token_missing, AuthenticationError, {}]
    - [401, token_expired, AuthenticationError, {}]
    - [403, operation_denied, PermissionDeniedError, {}]
    - [404, not_found, NotFoundError, {}]
    - [404, unknown_route, UnknownRouteError, {}]
    - [405, method_not_allowed, InvalidRequestError, {}]
    - [415, unsupported_media_type, InvalidRequestError, {}]
    - [409, conflict, ConflictError, {}]
    - [409, fence_stale, FenceStaleError, {}]
    - [409, lease_lost, LeaseLostError, {}]
    - [409, lease_held, LeaseHeldError, { owner: w, expires_at: '2026-11-23T09:00:00.000Z' }]
    - [409, namespace_not_empty, NamespaceNotEmptyError, {}]
    - [409, merge_conflict, MergeConflictError, {}]
    - [410, compacted, CompactedError, { first_available: 7 }]
    - [412, precondition_failed, PreconditionFailedError, { current_commit_seq: 15 }]
    - [413, payload_too_large, PayloadTooLargeError, { limit_bytes: 1048576 }]
    - [422, idempotency_key_reused, IdempotencyKeyReusedError, {}]
    - [451, region_not_allowed, RegionNotAllowedError, { region: us, allowed_regions: [eu] }]
    - [500, internal, ServerError, {}]
    - [507, storage_full, StorageFullError, {}]
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        if-match: '"12"'
      answer:
        status: '{status}'
        code: '{code}'
        json: '{details}'
  calls:
    - call: put
      object:
        id: task-1
        body: 1
      options:
        if_match: 12
      error:
        type: '{type}'
        status: '{status}'
        code: '{code}'
        request_id: r-1
        problem: '{details}'

- name: an error page from a proxy has no error code
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        status: 404
        headers:
          content-type: text/html
        text: <html>no</html>
  calls:
    - call: get
      id: task-1
      error:
        type: UnknownRouteError
        status: 404
        code: ''

- name: conditions and the request id are sent as headers
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        if-none-match: '*'
        if-match: null
        x-request-id: mine
  calls:
    - call: put
      object:
        id: task-1
        body: 1
      options:
        if_none_match: '*'
        request_id: mine
      result: {}
