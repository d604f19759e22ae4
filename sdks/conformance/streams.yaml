- name: create sends the options as headers
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/chat%2F1
      query: {}
      text: ''
      headers:
        content-type: text/plain
        stream-ttl: '60'
        stream-expires-at: null
      answer:
        status: 201
        headers:
          content-type: text/plain
          stream-next-offset: a0
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/b
      headers:
        content-type: null
        stream-ttl: null
        stream-expires-at: '2030-01-01T00:00:00Z'
      answer:
        status: 201
        headers:
          content-type: application/octet-stream
          stream-next-offset: a0
  calls:
    - call: stream_create
      id: chat/1
      options:
        content_type: text/plain
        ttl_seconds: 60
    - call: stream_create
      id: b
      options:
        expires_at: '2030-01-01T00:00:00Z'

- name: retries of an append repeat its sequence number; the next append has the next one
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        status: 201
        headers:
          content-type: text/plain; charset=utf-8
          stream-next-offset: a0
    - &first
      request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      text: één
      headers:
        content-type: text/plain; charset=utf-8
        producer-id: $producer
        producer-epoch: '0'
        producer-seq: '0'
        stream-closed: null
      answer:
        fault: reset
    - <<: *first
      answer:
        status: 504
        code: timeout
    - <<: *first
      answer:
        status: 204
    - request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      text: twee
      headers:
        producer-id: $producer
        producer-epoch: '0'
        producer-seq: '1'
      answer:
        status: 200
  calls:
    - call: stream_create
      id: a
      options:
        content_type: text/plain; charset=utf-8
    - call: stream_append
      id: a
      data: één
    - call: stream_append
      id: a
      data: ''
    - call: stream_append
      id: a
      data: twee

- name: an append after a failed one begins a new epoch, so that the failed one can't follow it
  client:
    max_retries: 0
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: text/plain
          stream-next-offset: a0
    - text: x
      headers:
        producer-id: $producer
        producer-epoch: '0'
        producer-seq: '0'
      answer:
        fault: reset
    - text: z
      headers:
        producer-id: $producer
        producer-epoch: '1'
        producer-seq: '0'
      answer:
        status: 204
  calls:
    - call: stream_append
      id: a
      data: x
      error:
        type: ConnectionError
    - call: stream_append
      id: a
      data: z

- name: JSON values are sent as the elements of an array, and read one by one
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: application/json
          stream-next-offset: a0
    - request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      json: [[1, 2]]
      answer:
        status: 204
    - request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      json: ['last']
      headers:
        stream-closed: 'true'
        producer-seq: '1'
      answer:
        status: 204
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/a
      query:
        live: long-poll
        offset: '-1'
      answer:
        headers:
          stream-next-offset: a2
          stream-closed: 'true'
        json: [[1, 2], 'last']
  calls:
    - call: stream_append
      id: a
      data: [1, 2]
    - call: stream_close
      id: a
      data: last
    - call: stream_read
      id: a
      result: [[1, 2], 'last']

- name: a larger batch is divided if the server accepts less, and a single append that is too large fails
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: application/json
          stream-next-offset: a0
    - json: ['too large']
      answer:
        status: 413
        code: payload_too_large
        json:
          limit_bytes: 8
  calls:
    - call: stream_append
      id: a
      data: too large
      error:
        type: PayloadTooLargeError

- name: a stream is closed without a producer, which can be repeated
  steps:
    - &close
      request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      text: ''
      headers:
        stream-closed: 'true'
        producer-id: null
      answer:
        fault: reset
    - <<: *close
      answer:
        status: 204
  calls:
    - call: stream_close
      id: a

- name: an append to a closed stream fails, and so does reading a stream that doesn't exist
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: text/plain
          stream-next-offset: a5
          stream-closed: 'true'
    - request: POST /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        status: 409
        code: conflict
        json:
          closed: true
          next_offset: a5
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/b
      answer:
        status: 404
        code: not_found
  calls:
    - call: stream_append
      id: a
      data: x
      error:
        type: ConflictError
        code: conflict
        problem:
          closed: true
    - call: stream_read
      id: b
      result: []
      error:
        type: NotFoundError
        code: not_found

- name: head returns the state of a stream, or the error that a response without a body can't describe
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: text/plain
          stream-next-offset: a5
          stream-closed: 'true'
          stream-ttl: '60'
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/b
      answer:
        headers:
          content-type: application/json
          stream-next-offset: b0
          stream-expires-at: '2030-01-01T00:00:00.000Z'
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/c
      answer:
        status: 404
        headers: { x-agentstate-node: '1' }
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/c
      query:
        offset: now
      answer:
        status: 404
        code: not_found
  calls:
    - call: stream_head
      id: a
      result:
        content_type: text/plain
        offset: a5
        closed: true
        ttl_seconds: 60
    - call: stream_head
      id: b
      result:
        offset: b0
        closed: false
        expires_at: '2030-01-01T00:00:00.000Z'
    - call: stream_head
      id: c
      error:
        type: NotFoundError
        code: not_found

- name: a reader follows the offsets of the responses until the stream is closed
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/a
      query:
        live: long-poll
        offset: '-1'
      answer:
        text: Hello
        headers: &open
          content-type: text/plain
          stream-next-offset: a5
          stream-cursor: '7'
    - &next
      query:
        cursor: '7'
        live: long-poll
        offset: a5
      answer:
        fault: reset
    - <<: *next
      answer:
        status: 503
        code: no_leader
    - <<: *next
      answer:
        text: ', world'
        headers: *open
        fault: half
    - <<: *next
      answer:
        status: 204
        headers:
          stream-next-offset: a5
          stream-cursor: '8'
          stream-up-to-date: 'true'
    - query:
        cursor: '8'
        live: long-poll
        offset: a5
      answer:
        text: ', world'
        headers:
          content-type: text/plain
          stream-next-offset: a12
          stream-cursor: '8'
    - query:
        cursor: '8'
        live: long-poll
        offset: a12
      answer:
        status: 204
        headers:
          stream-next-offset: a12
          stream-closed: 'true'
  calls:
    - call: stream_read
      id: a
      result: [Hello, ', world']

- name: after the first response, a reader continues even if all retries of a request have failed
  client:
    max_retries: 0
  steps:
    - answer:
        text: a
        headers:
          content-type: text/plain
          stream-next-offset: a1
    - answer:
        fault: reset
    - answer:
        status: 500
        code: internal
    - query:
        live: long-poll
        offset: a1
      answer:
        text: b
        headers:
          content-type: text/plain
          stream-next-offset: a2
          stream-closed: 'true'
  calls:
    - call: stream_read
      id: a
      result: [a, b]

- name: without live, a reader ends at the current end
  steps:
    - query:
        offset: a1
      answer:
        text: b
        headers:
          content-type: text/plain
          stream-next-offset: a2
    - query:
        offset: a2
      answer:
        text: c
        headers:
          content-type: text/plain
          stream-next-offset: a3
          stream-up-to-date: 'true'
  calls:
    - call: stream_read
      id: a
      options:
        from: a1
        live: false
      result: [b, c]
    - call: stream_offset
      result: a3

- name: a reader that begins now gets an offset first, so that a repeated request skips nothing
  steps:
    - query:
        offset: now
      answer:
        headers:
          content-type: text/plain
          stream-next-offset: a5
          stream-up-to-date: 'true'
    - query:
        live: long-poll
        offset: a5
      answer:
        text: new
        headers:
          content-type: text/plain
          stream-next-offset: a8
          stream-closed: 'true'
  calls:
    - call: stream_read
      id: a
      options:
        from: now
      result: [new]

- name: characters that are divided between responses stay whole, and the offset is before them
  steps:
    - &part
      answer:
        hex: 61 e2 82
        headers: &text
          content-type: text/plain
          stream-next-offset: a3
    - query:
        live: long-poll
        offset: a3
      answer:
        hex: ac f0
        headers:
          content-type: text/plain
          stream-next-offset: a5
    - <<: *part
    - query:
        live: long-poll
        offset: a3
      answer:
        hex: ac
        headers:
          content-type: text/plain
          stream-next-offset: a4
          stream-closed: 'true'
  calls:
    - call: stream_read
      id: a
      take: 2
      result: [a, €]
    - call: stream_offset
      result: a3+1
    - call: stream_read
      id: a
      options:
        from: '-1+1'
      result: [€]

- name: a reader of values continues within a response
  steps:
    - &values
      query:
        live: long-poll
        offset: '-1'
      answer:
        json: [1, 2, 3]
        headers:
          stream-next-offset: a9
          stream-closed: 'true'
    - *values
  calls:
    - call: stream_read
      id: a
      take: 2
      result: [1, 2]
    - call: stream_offset
      result: '-1+2'
    - call: stream_read
      id: a
      options:
        from: '-1+2'
      result: [3]

- name: other content is read as bytes
  steps:
    - answer:
        hex: 00 e2
        headers:
          content-type: application/octet-stream
          stream-next-offset: a2
          stream-closed: 'true'
  calls:
    - call: stream_read
      id: a
      result: [[0, 226]]

- name: a fork has the content up to the current end
  steps:
    - &head
      request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: application/json
          stream-next-offset: a9
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/b
      text: ''
      headers:
        content-type: application/json
        stream-forked-from: /v1/agent%3A%2F%2Fdemo/streams/a
        stream-fork-offset: a9
        stream-ttl: '5'
      answer:
        status: 201
  calls:
    - call: stream_fork
      id: a
      to: b
      options:
        ttl_seconds: 5

- name: a fork within an append copies the values before its offset
  steps:
    - *head
    - request: GET /v1/agent%3A%2F%2Fdemo/streams/a
      query:
        offset: a4
      answer:
        json: [1, 2, 3]
        headers:
          stream-next-offset: a9
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/b
      json: [1, 2]
      headers:
        stream-fork-offset: a4
      answer:
        status: 201
  calls:
    - call: stream_fork
      id: a
      to: b
      options:
        from: a4+2

- name: a fork from the beginning copies its values, and expires like its source
  steps:
    - request: HEAD /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        headers:
          content-type: application/json
          stream-next-offset: a9
          stream-ttl: '60'
    - query:
        offset: '-1'
      answer:
        json: [1, 2, 3]
        headers:
          stream-next-offset: a9
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/b
      json: [1]
      headers:
        content-type: application/json
        stream-forked-from: null
        stream-fork-offset: null
        stream-ttl: '60'
      answer:
        status: 201
  calls:
    - call: stream_fork
      id: a
      to: b
      options:
        from: '-1+1'

- name: delete succeeds if a repeated request finds no stream
  steps:
    - request: DELETE /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        fault: reset
    - request: DELETE /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        status: 404
        code: not_found
  calls:
    - call: stream_delete
      id: a

- name: 'text is complete and in order although requests and responses get lost (seed {seed})'
  faulty_stream: '{seed}'
  calls:
    - call: stream_create
      id: a
      options:
        content_type: text/plain
    - call: stream_append_all
      id: a
      data:
        &tokens [
          Zwölf,
          ' ',
          Boxkämpfer,
          ' jagen',
          ' ',
          Viktor,
          '',
          ' 🚀 quer',
          ' über ',
          'den ',
          'großen ',
          Sylter,
          ' Deich. €',
        ]
    - call: stream_append
      id: a
      data: ' Nochmal: '
    - call: stream_append_all
      id: a
      data: *tokens
    - call: stream_close
      id: a
      data: Ende
    - call: stream_read
      id: a
      joined: true
      result: 'Zwölf Boxkämpfer jagen Viktor 🚀 quer über den großen Sylter Deich. € Nochmal: Zwölf Boxkämpfer jagen Viktor 🚀 quer über den großen Sylter Deich. €Ende'
  table: &seeds
    - [seed]
    - [1]
    - [2]
    - [3]
    - [4]
    - [5]

- name: 'values are complete and in order although requests and responses get lost (seed {seed})'
  faulty_stream: '{seed}'
  calls:
    - call: stream_create
      id: a
      options:
        content_type: application/json
    - call: stream_append
      id: a
      data: [0]
    - call: stream_append_all
      id: a
      data: [1, a, null, { b: 2 }, [3], 4, 5, 6, 7, 8, 9]
    - call: stream_close
      id: a
    - call: stream_read
      id: a
      result: [[0], 1, a, null, { b: 2 }, [3], 4, 5, 6, 7, 8, 9]
  table: *seeds

- name: half of a character waits for the next append, also if that fails and is repeated
  steps:
    - request: PUT /v1/agent%3A%2F%2Fdemo/streams/a
      answer:
        status: 201
        headers:
          content-type: text/plain
          stream-next-offset: a0
    - text: 'Done '
    - text: 🎉!
      answer:
        status: 507
        code: storage_full
    - text: 🎉!
  calls:
    - call: stream_create
      id: a
    - call: stream_append
      id: a
      data: "Done \ud83c"
    - call: stream_append
      id: a
      data: "\udf89!"
      error:
        type: StorageFullError
    - call: stream_append
      id: a
      data: "\udf89!"
