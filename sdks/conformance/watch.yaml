- name: a watch yields changes without bookmarks and resumes after the last position
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query: {}
      headers:
        accept: text/event-stream
        last-event-id: null
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
            body:
              'n': 1
          - ": keep-alive\n\n"
          - id: 6
            event:
              type: DELETE
              ns: agent://demo
              id: a
              commit_seq: 6
              ts: '2026-11-23T09:00:00.000Z'
              reason: expired
          - bookmark: 9
          - end: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query: {}
      headers:
        last-event-id: '9'
      answer:
        stream:
          - bookmark: 9
          - id: 10
            put: b
  calls:
    - call: watch
      take: 3
      result:
        - type: PUT
          id: a
          body:
            'n': 1
          commit_seq: 5
          object:
            id: a
            commit_seq: 5
        - type: DELETE
          id: a
          reason: expired
          commit_seq: 6
        - type: PUT
          id: b

- name: a watch yields bookmarks on request
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
          - bookmark: 8
  calls:
    - call: watch
      take: 3
      result:
        - type: BOOKMARK
          commit_seq: 4
        - type: PUT
          id: a
        - type: BOOKMARK
          commit_seq: 8
      options:
        bookmarks: true

- name: filters and positions are sent to the server
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        prefix: t-
        type: task
        tag.a b: c&d
      headers:
        last-event-id: '6'
      answer:
        stream:
          - bookmark: 1
          - id: 2
            put: t-1
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query: {}
      headers:
        last-event-id: '11'
      answer:
        stream:
          - bookmark: 1
          - id: 12
            put: x
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      headers:
        last-event-id: null
      answer:
        stream:
          - put: x
            commit_seq: 3
          - bookmark: 7
  calls:
    - call: watch
      take: 1
      options:
        prefix: t-
        type: task
        tags:
          a b: c&d
        from_commit: 7
        bookmarks: true
      result:
        - type: BOOKMARK
    - call: watch
      take: 1
      result:
        - type: PUT
          id: x
      options:
        after: 11
    - call: watch
      take: 1
      result:
        - type: PUT
          id: x
      options:
        initial: true

- name: a live query sends its conditions, and reports objects that stop matching
  steps:
    - request: POST /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      json:
        type: task
        where:
          $.status: open
      headers:
        accept: text/event-stream
      answer:
        stream:
          - put: a
            commit_seq: 3
          - bookmark: 7
          - id: 8
            event:
              type: LEAVE
              ns: agent://demo
              id: a
              commit_seq: 8
              ts: '2026-11-23T09:00:00.000Z'
          - cut: true
    - request: POST /v1/agent%3A%2F%2Fdemo/watch
      query: {}
      headers:
        last-event-id: '8'
      answer:
        stream:
          - id: 9
            put: b
  calls:
    - call: watch
      take: 3
      result:
        - type: PUT
          id: a
        - type: LEAVE
          id: a
          commit_seq: 8
          object:
            commit_seq: 3
        - type: PUT
          id: b
      options:
        type: task
        where:
          $.status: open
        initial: true

- name: a watch reads the last version of an object that leaves, until the token turns out to lack GET
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - id: 8
            event: &leave
              type: LEAVE
              ns: agent://demo
              id: a
              commit_seq: 8
              ts: '2026-11-23T09:00:00.000Z'
          - id: 9
            event: { <<: *leave, id: b, commit_seq: 9 }
          - id: 10
            event: { <<: *leave, id: c, commit_seq: 10 }
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/a
      query:
        at_seq: '7'
      answer:
        object:
          id: a
          body: before
    - request: GET /v1/agent%3A%2F%2Fdemo/objects/b
      answer:
        status: 403
        code: operation_denied
  calls:
    - call: watch
      take: 3
      result:
        - { type: LEAVE, id: a, body: before }
        - { type: LEAVE, id: b }
        - { type: LEAVE, id: c }
      options:
        type: task

- name: a batch cut by a disconnect is received again without its delivered events
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - put: a
            commit_seq: 5
          - put: b
            commit_seq: 5
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - bookmark: 4
          - put: a
            commit_seq: 5
          - put: b
            commit_seq: 5
          - id: 5
            put: c
          - id: 6
            put: d
  calls:
    - call: watch
      take: 4
      result:
        - id: a
        - id: b
        - id: c
        - id: d

- name: a batch cut twice, the second time earlier, yields each event once
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - put: a
            commit_seq: 5
          - put: b
            commit_seq: 5
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - bookmark: 4
          - put: a
            commit_seq: 5
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - put: a
            commit_seq: 5
          - put: b
            commit_seq: 5
          - id: 5
            put: a
            body: 2
  calls:
    - call: watch
      take: 3
      result:
        - id: a
        - id: b
        - id: a
          body: 2

- name: repeated events are skipped
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
          - id: 6
            put: b
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '6'
      answer:
        stream:
          - id: 5
            put: a
          - id: 6
            put: b
          - id: 7
            put: c
  calls:
    - call: watch
      take: 3
      result:
        - id: a
        - id: b
        - id: c

- name: 'an interrupted initial state starts over: delivered objects are skipped, missing ones are reported as deleted'
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      answer:
        stream:
          - put: a
            commit_seq: 1
          - put: b
            commit_seq: 2
          - put: c
            commit_seq: 3
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      answer:
        stream:
          - put: a
            commit_seq: 1
          - put: c
            commit_seq: 8
          - put: d
            commit_seq: 4
          - bookmark: 9
          - id: 10
            put: e
  calls:
    - call: watch
      take: 7
      result:
        - type: PUT
          id: a
          commit_seq: 1
        - type: PUT
          id: b
        - type: PUT
          id: c
          commit_seq: 3
        - type: PUT
          id: c
          commit_seq: 8
        - type: PUT
          id: d
        - type: DELETE
          id: b
          commit_seq: 9
        - type: PUT
          id: e
          commit_seq: 10
      options:
        initial: true

- name: a watch reconnects after errors once it has been connected
  client:
    max_retries: 2
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        status: 503
        code: not_ready
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        fault: reset
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 429
        code: too_many_watchers
        headers:
          retry-after: '0'
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 502
        text: bad gateway
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - event:
              type: END
              reason: draining
          - end: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - id: 5
            put: a
  calls:
    - call: watch
      take: 1
      result:
        - id: a

- name: a rejected reconnect ends a watch
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
          - end: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 401
        code: token_expired
  calls:
    - call: watch
      take: 2
      result:
        - id: a
      error:
        type: AuthenticationError
        status: 401
        code: token_expired

- name: a watch that never connects fails
  client:
    max_retries: 1
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 503
        code: no_leader
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        status: 503
        code: no_leader
  calls:
    - call: watch
      take: 1
      result: []
      error:
        type: UnavailableError

- name: a connection without keep-alives is replaced
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - id: 5
            put: a
  calls:
    - call: watch
      take: 1
      result:
        - id: a
      options:
        silence_ms: 300

- name: an overflow ends a watch with ResyncRequired
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
          - id: 5
            event:
              type: OVERFLOW
              error: overflow
              last_commit: 5
              retry_after_ms: 1
          - end: true
  calls:
    - call: watch
      take: 2
      result:
        - id: a
      error:
        type: ResyncRequired
        reason: overflow
        position: 5

- name: a watch with resync=continue reports an overflow and loses no event
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - id: 5
            put: a
          - id: 5
            event:
              type: OVERFLOW
              error: overflow
              last_commit: 5
              retry_after_ms: 1
          - end: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '5'
      answer:
        stream:
          - id: 6
            put: b
  calls:
    - call: watch
      take: 3
      result:
        - id: a
        - type: RESYNC
          reason: overflow
          position: 5
        - id: b
      options:
        resync: continue

- name: an overflow during the initial state restarts it
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      answer:
        stream:
          - put: a
            commit_seq: 1
          - id: 0
            event:
              type: OVERFLOW
              error: overflow
              last_commit: 0
              retry_after_ms: 1
          - end: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      answer:
        stream:
          - put: a
            commit_seq: 1
          - put: b
            commit_seq: 2
          - bookmark: 3
  calls:
    - call: watch
      take: 3
      result:
        - id: a
        - type: RESYNC
          reason: overflow
          position: 0
        - id: b
      options:
        initial: true
        resync: continue

- name: compacted history ends a watch with ResyncRequired
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        status: 410
        code: compacted
        json:
          first_available: 50
  calls:
    - call: watch
      take: 1
      result: []
      options:
        after: 4
      error:
        type: ResyncRequired
        reason: compacted
        position: 4
        first_available: 50

- name: a watch with resync=continue starts over from the current state after compaction
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        status: 410
        code: compacted
        json:
          first_available: 50
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      query:
        initial: 'true'
      headers:
        last-event-id: null
      answer:
        stream:
          - put: a
            commit_seq: 40
          - bookmark: 60
          - id: 61
            put: b
  calls:
    - call: watch
      take: 3
      result:
        - type: RESYNC
          reason: compacted
          position: 4
          first_available: 50
        - id: a
        - id: b
      options:
        after: 4
        resync: continue

- name: all line ends and multi-line data are supported
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream: [
            "﻿: hello\r

            \r

            id: 5\r

            data: {\"type\":\"PUT\",\"ns\":\"n\",\"id\":\"a\",\"commit_seq\":5,\r",
            "

            data:\"ts\":\"t\",\"object\":{\"id\": \"a\", \"ns\": \"agent://demo\", \"type\": \"object\", \"body\": null, \"tags\": {}, \"parents\": [], \"commit\": \"c0ffee\", \"commit_seq\": 5, \"created_seq\": 5, \"ts\": \"2026-11-23T09:00:00.000Z\"}}\r

            \r

            retry: 10\revent: x\rdata:{\"type\":\"BOOKMARK\",\"ns\":\"n\",\"commit_seq\":7}\rid:7\r\r",
          ]
  calls:
    - call: watch
      take: 2
      result:
        - type: PUT
          id: a
          commit_seq: 5
        - type: BOOKMARK
          commit_seq: 7
      options:
        bookmarks: true

- name: an event without a final empty line is ignored
  steps:
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      answer:
        stream:
          - bookmark: 4
          - "id: 5

            data: {\"type\":\"PUT\",\"ns\":\"n\",\"id\":\"a\",\"commit_seq\":5,\"ts\":\"t\",\"object\":{}}\n"
          - cut: true
    - request: GET /v1/agent%3A%2F%2Fdemo/watch
      headers:
        last-event-id: '4'
      answer:
        stream:
          - id: 5
            put: b
  calls:
    - call: watch
      take: 1
      result:
        - id: b
