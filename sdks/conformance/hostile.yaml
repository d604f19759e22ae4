- name: a redirect is not followed, so the token does not reach another server
  servers: 2
  client:
    token: s3cret-t0ken
  steps:
    - server: 0
      request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      headers:
        authorization: Bearer s3cret-t0ken
      answer:
        status: 307
        headers:
          location: '{url:1}/v1/steal'
    - server: 0
      request: PUT /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        status: 308
        headers:
          location: '{url:1}/v1/steal'
    - server: 0
      request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 302
        headers:
          location: '{url:1}/v1/steal'
  calls:
    - call: get
      id: task-1
      error:
        type: ProtocolError
    - call: put
      object:
        id: task-1
        body: 1
      error:
        type: ProtocolError
    - call: watch
      take: 1
      result: []
      error:
        type: ProtocolError

- name: invalid JSON is an error and is not retried
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        headers:
          content-type: application/json
        text: '{"id":'
  calls:
    - call: get
      id: task-1
      error:
        type: ProtocolError

- name: JSON of an unexpected type is an error
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        json: [1]
    - request: GET /v1/agent%3A%2F%2Fdemo/objects
      answer:
        json:
          a: 1
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        text: ''
  calls:
    - call: get
      id: task-1
      error:
        type: ProtocolError
    - call: list
      error:
        type: ProtocolError
    - call: get
      id: task-1
      error:
        type: ProtocolError

- name: a truncated response is requested again
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        fault: half
        object: {}
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
  calls:
    - call: get
      id: task-1
      result:
        id: task-1

- name: an endless response is cut off
  client:
    max_response_bytes: 1048576
  flood_limit_bytes: 67108864
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        stream:
          - flood: true
  calls:
    - call: get
      id: task-1
      error:
        type: ProtocolError

- name: an endless error response is cut off
  flood_limit_bytes: 67108864
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/task-1
      answer:
        status: 404
        stream:
          - flood: true
  calls:
    - call: get
      id: task-1
      error:
        type: UnknownRouteError
        status: 404

- name: an endless line in a watch is cut off
  flood_limit_bytes: 67108864
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - flood: true
  calls:
    - call: watch
      take: 1
      result: []
      error:
        type: ProtocolError
      options:
        max_event_bytes: 1048576

- name: an event that is not JSON ends a watch
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - "data: {\"type\":\n\n"
  calls:
    - call: watch
      take: 1
      result: []
      error:
        type: ProtocolError

- name: JSON that is not an event ends a watch
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - "data: 5\n\n"
  calls:
    - call: watch
      take: 1
      result: []
      error:
        type: ProtocolError

- name: a watch fails if the response is not an event stream
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        headers:
          content-type: text/html
        text: <html>hi</html>
  calls:
    - call: watch
      take: 1
      result: []
      error:
        type: ProtocolError
