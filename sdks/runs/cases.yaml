# The behavior of runs in every SDK; see FORMAT.md, "Conformance".
- name: a run has numbered events, and a repeated id returns it
  calls:
    - {
        send: a,
        input: [emit: one, once: pay, once: pay, emit: { two: [2, null] }],
        result: { status: queued, attempts: 0 },
      }
    - events: a
      result:
        - { offset: 1, type: output, data: one }
        - { offset: 2, type: output, data: { two: [2, null] } }
        - { offset: 3, type: end, data: { status: done, output: [1, 1], error: null } }
    - { send: a, input: [], if_busy: reject, result: { status: done, output: [1, 1], attempts: 1 } }
    - { events: a, after: 1, result: [{ offset: 2 }, { offset: 3 }] }
    - { events: a, after: 3, result: [] }
    - { objects: [{ type: runs.run, ttl_seconds: 604800 }] }

- name: a waiting run blocks only its thread, and one answer counts
  needs_suspension: true
  calls:
    - { send: b, input: [emit: before, once: look, ask: ok, emit: after] }
    - { send: b2, input: [] }
    - { wait: b, result: { status: waiting, questions: [{ id: ok, data: { about: ok } }] } }
    - { send: b3, input: [], if_busy: reject, error: ThreadBusyError }
    - { send: b4, input: [], thread: ' other/é ' }
    - { wait: b4, result: { status: done } }
    - { wait: b2, timeout_seconds: 0.05, error: WaitTimeoutError }
    - objects:
        - { type: runs.queue, tags: { state: waiting }, body: { runs: [b, b2] } }
        - { type: runs.result, body: { name: look, value: 1 } }
        - id: runs/run/b
          tags: { status: waiting }
          body:
            {
              format: 1,
              id: b,
              attempts: 1,
              failures: 0,
              interrupted: false,
              answers: [],
              retention_seconds: 604800,
            }
        - { id: runs/run/b2, tags: { status: queued } }
    - { list: waiting, result: [{ id: b }] }
    - { answer: b, question: other, value: 1, error: NotFoundError }
    - { answer: b, question: ok, value: false, actor: ann, result: { status: queued, questions: [] } }
    - events: b
      result:
        - { type: output, data: before }
        - { type: waiting, data: { id: ok, data: { about: ok } } }
        - { type: output, data: after }
        - { type: end }
    - { answer: b, question: ok, value: true, actor: bob, error: AlreadyAnsweredError, message: ann }
    - { wait: b2, result: { status: done } }
    - list: null
      result:
        [{ id: b, attempts: 1, output: [1, false], answers: [{ id: ok, value: false, by: ann }] }, { id: b2 }]

- name: a run waits for all its questions
  calls:
    - { send: c, input: [asks: [x, z], emit: between, ask: last] }
    - { wait: c, result: { questions: [{ id: x }, { id: z }] } }
    - { answer: c, question: z, value: 2, actor: ann, result: { status: waiting, questions: [{ id: x }] } }
    - { answer: c, question: x, value: 1, actor: bob, result: { questions: [] } }
    - { wait: c, result: { questions: [{ id: last }] } }
    - { answer: c, question: last, value: 3 }
    - { wait: c, result: { output: [[1, 2], 3], answers: [{ by: ann }, { by: bob }, { by: null }] } }
    - { events: c, result: [type: waiting, type: waiting, data: between, type: waiting, type: end] }

- name: a restart voids the output from the start, or from the last answer
  calls:
    - { send: d, input: [emit: a, once: pay, fail: 1, ask: ok, emit: b, lose: 2, once: ship] }
    - { wait: d, result: { status: waiting, attempts: 2 } }
    - { answer: d, question: ok, value: true }
    - events: d
      result:
        - { offset: 1, data: a }
        - { offset: 2, type: restart, data: { offset: 0 } }
        - { offset: 3, data: a }
        - { offset: 4, type: waiting }
        - { offset: 5, data: b }
        - { offset: 6, type: restart, data: { offset: 4 } }
        - { offset: 7, data: b }
        - { offset: 8, type: end, data: { output: [1, true, 3], error: null } }

- name: a framework selects the output that still counts
  calls:
    - { send: e, input: [keep: [a, c], emit: a, emit: b, emit: c, fail: 1] }
    - {
        events: e,
        after: 3,
        take: 2,
        result: [{ type: restart, data: { offset: 1 } }, { type: output, data: c }],
      }

- name: the output of a function of once stays, although the function is not called again
  calls:
    - { send: e2, input: [effect: { name: model, steps: [emit: a] }, emit: b, fail: 1] }
    - { events: e2, result: [data: a, data: b, type: restart, data: a, data: b, type: end] }

- name: once can refuse to repeat a function
  calls:
    - { send: f, input: [strict: mail] }
    - { wait: f, result: { output: [not repeated], attempts: 2 } }

- name: a run fails after its attempts, and its thread continues
  calls:
    - { send: g, input: [once: pay, fail: 9] }
    - { send: g2, input: [lose: 9] }
    - { send: g3, input: [large: 2000000] }
    - { send: g4, input: [] }
    - { wait: g, result: { status: failed, attempts: 5 }, message: 'scripted failure 5' }
    - { wait: g2, result: { status: failed, attempts: 5 }, message: lost its lease }
    - { wait: g3, result: { status: failed, attempts: 1 }, message: Store a file }
    - { wait: g4, result: { status: done } }
    - { objects: [body: { name: pay }, type: runs.run, type: runs.run, type: runs.run, type: runs.run] }

- name: queued, running and waiting runs stop, and keep their output
  calls:
    - { send: h, input: [emit: so far, sleep: 600000] }
    - { send: h2, input: [emit: never] }
    - { send: h3, input: [once: look, ask: ok] }
    - { events: h, take: 1 }
    - { stop: h2, result: { status: stopped } }
    - { events: h2, result: [{ offset: 1, type: end, data: { status: stopped } }] }
    - { stop: h }
    - { events: h, result: [data: so far, { type: end, data: { status: stopped } }] }
    - { wait: h3, result: { status: waiting } }
    - { stop: h3 }
    - { wait: h3, result: { status: stopped, questions: [] } }
    - { answer: h3, question: ok, value: true, error: NotFoundError }
    - { send: h4, input: [], if_busy: reject }
    - { wait: h4, result: { status: done } }
    - { stop: h4, result: { status: done } }
    - { objects: [type: runs.run, type: runs.run, type: runs.run, type: runs.run] }

- name: a run can interrupt the others of its thread
  calls:
    - { send: i, input: [emit: so far, sleep: 600000] }
    - { send: i2, input: [] }
    - { events: i, take: 1 }
    - { send: i3, input: [], if_busy: interrupt }
    - { wait: i3, result: { status: done } }
    - { list: null, result: [{ status: stopped }, { status: stopped, attempts: 0 }, { status: done }] }

- name: bad input is refused
  calls:
    - { send: '', input: [], error: ConfigurationError }
    - { send: j, input: [], thread: "a\nb", error: ConfigurationError }
    - { send: j, input: [], if_busy: later, error: ConfigurationError }
    - { list: finished, error: ConfigurationError }
    - { events: j, after: -1, error: ConfigurationError }
    - { events: j, error: NotFoundError }
    - { stop: j, error: NotFoundError }

- name: a new worker continues at once after a shutdown, in the same attempt
  calls:
    - { send: k, input: [once: pay, emit: a, sleep: 600000] }
    - { events: k, take: 1 }
    - { replace_worker: true }
    - { events: k, after: 1, take: 2, result: [{ type: restart, data: { offset: 0 } }, { data: a }] }
    - { stop: k, result: { attempts: 1 } }

- name: output without a wait keeps its place before questions and the end
  calls:
    - { send: l, input: [buffer: a, buffer: b, emit: c, buffer: d, ask: ok, buffer: e, buffer: f] }
    - { wait: l, result: { status: waiting } }
    - { answer: l, question: ok, value: true }
    - { events: l, result: [data: a, data: b, data: c, data: d, type: waiting, data: e, data: f, type: end] }

- name: a handler can fail its run at once, and a retry names a finished run
  calls:
    - { send: m, input: [abandon: no such order] }
    - { wait: m, result: { status: failed, attempts: 1 }, message: no such order }
    - { send: m2, input: [], retry_of: unknown, error: NotFoundError }
    - { send: m2, input: [], retry_of: m }
    - { wait: m2, result: { status: done } }

- name: the runs of a thread can be terminated at once
  calls:
    - { send: o, input: [emit: so far, sleep: 600000] }
    - { send: o2, input: [emit: never] }
    - { events: o, take: 1 }
    - { terminate: true }
    - { list: null, result: [{ status: stopped }, { status: stopped, attempts: 0 }] }
    - { events: o, result: [data: so far, { type: end, data: { status: stopped } }] }
    - { send: o3, input: [], if_busy: reject }
    - { wait: o3, result: { status: done } }

- name: an answer belongs to the data that was shown
  calls:
    - {
        send: p,
        input:
          [
            question: { id: pay, data: { a: 40, b: 1 } },
            question: { id: pay, data: { b: 1, a: 40 } },
            question: { id: pay, data: 900 },
          ],
      }
    - { wait: p }
    - { answer: p, question: pay, value: true, actor: ann }
    - { wait: p, result: { questions: [{ id: pay.2, data: 900 }] } }
    - { objects: [type: runs.queue.2, type: runs.run] }
    - { answer: p, question: pay.2, value: false, actor: bob }
    - { wait: p, result: { output: [[true, ann], [true, ann], [false, bob]] } }

- name: a question whose data keeps changing fails its run
  needs_suspension: true
  calls:
    - { send: q, input: [varying: ok] }
    - {
        approve: q,
        result: { status: failed, attempts: 1, answers: [id: ok, {}, {}, {}, {}, id: ok.6] },
        message: within once,
      }

- name: a result that can't be stored fails the run at once, even if the handler catches the error
  calls:
    - { send: r, input: [unstorable: pay] }
    - { wait: r, result: { status: failed, attempts: 1 }, message: Store a file }

- name: only the failures since the last progress count
  calls:
    - { send: s, input: [skipped: greet, loop: [7, [stumble: step $]]] }
    - { send: s2, input: [stumble: 'another name in attempt #'] }
    - { send: s3, input: [later: 86400] }
    - { wait: s, result: { status: done, attempts: 8 } }
    - { wait: s2, result: { status: failed, attempts: 5 } }
    - { until: s3, result: { attempts: 1, waits_for: [type: retry, type: worker] } }

- name: a later message passes a delayed one
  calls:
    - { send: t, input: [], delay_seconds: 86400, result: { status: queued, waits_for: [type: delay] } }
    - { send: t2, input: [context: all], delay_seconds: 0.05, metadata: { user: 7 }, if_busy: reject }
    - { wait: t2, result: { output: [[null, { user: 7 }, false]], metadata: { user: 7 } } }
    - { terminate: true }
    - { wait: t, result: { status: stopped } }

- name: a sleep keeps the output before it, and holds no worker
  calls:
    - { send: u, input: [emit: a, nap: [short, 0.05], emit: b, nap: [long, 86400]] }
    - { until: u, result: { status: queued, attempts: 1, waits_for: [{ type: sleep, name: long }] } }
    - { stop: u }
    - { events: u, result: [data: a, data: b, type: end] }

- name: a reminder is sent while a question stays open, and a late answer is refused
  calls:
    - {
        send: v,
        input:
          [
            all: [[question: { id: ok }], [nap: [reminder, 0.3], once: mail, emit: reminded]],
            attempt: [[question: { id: quick, timeout: 0.05 }], []],
            ask: last,
          ],
      }
    - { events: v, take: 2, result: [type: waiting, data: reminded] }
    - { answer: v, question: ok, value: true }
    - { until: v, result: { questions: [id: last] } }
    - { answer: v, question: quick, value: true, error: ConflictError, message: timed out }
    - { approve: v, result: { output: [[[[true, null]], [1]], [QuestionTimeoutError], true] } }
    - { events: v, result: [type: waiting, data: reminded, type: waiting, type: waiting, type: end] }

- name: a run that works for too long fails, and frees its thread
  calls:
    - { send: w, input: [sleep: 600000], timeout_seconds: 0.2 }
    - { send: w2, input: [] }
    - { wait: w, result: { status: failed }, message: timed out }
    - { wait: w2, result: { status: done } }

- name: a run of an agent without a worker stays queued, and says so
  calls:
    - { send: x, input: [], agent: nobody }
    - { send: x2, input: [], thread: beside x }
    - { wait: x2, result: { status: done } }
    - { wait: x, timeout_seconds: 0.05, error: WaitTimeoutError, message: nobody }
    - {
        list: null,
        agent: nobody,
        result: [{ id: x, attempts: 0, waits_for: [{ type: worker, name: nobody }] }],
      }

- name: a child starts once, and returns its output or its error
  calls:
    - {
        send: y,
        input:
          [
            all:
              [
                [call: { name: a, input: [context: all], metadata: 1 }],
                [call: { name: b, input: [nap: [short, 0]] }],
              ],
            fail: 1,
            attempt: [[call: { name: c, input: [abandon: no] }], []],
          ],
      }
    - { wait: y, result: { output: [[[[[null, 1, true]]], [[]]], [ChildRunError]] } }
    - { children: y, result: [{ parent: y }, { status: done }, { status: failed }] }

- name: a stop reaches the descendants
  needs_suspension: true
  calls:
    - {
        send: z,
        input: [call: { name: child, input: [call: { name: grandchild, input: [], agent: below z }] }],
      }
    - { objects: [tags: { state: waiting }, body: { name: agentstate.notes }, tags: { paused: wait }] }
    - { until: z, agent: below z, result: { status: queued } }
    - { stop: z }
    - { until: z, agent: below z, result: { status: stopped } }

- name: an agent that calls itself fails
  calls:
    - { send: deep, input: [recurse: 1] }
    - { wait: deep, result: { status: failed, attempts: 1 }, message: calls itself }

- name: a run takes the messages with its topic, and the others become runs
  calls:
    - { send: inbox, input: [ask: ok, { receive: first }, { receive: reply, topic: mail }] }
    - { send: inbox1, input: one, if_busy: join }
    - { send: inbox2, input: [emit: plain] }
    - { send: inbox3, input: reply, if_busy: join, topic: mail, result: { status: queued, topic: mail } }
    - { send: inbox4, input: { two: 2 }, if_busy: join }
    - { send: inbox5, input: [emit: stray], if_busy: join, topic: other }
    - { approve: inbox, result: { status: done, output: [true, [one, { two: 2 }], [reply]] } }
    - { wait: inbox3, result: { status: done, output: null, attempts: 0, taken_by: inbox } }
    - { events: inbox1, result: [{ type: end, data: { status: done, taken_by: inbox } }] }
    - { wait: inbox2, result: { status: done, attempts: 1, taken_by: null } }
    - { wait: inbox5, result: { status: done, attempts: 1, topic: other, taken_by: null } }

- name: a receive waits for each round, and a replay gets the same messages
  calls:
    - { send: rounds, input: [loop: [2, [{ receive: next }]], ask: ok] }
    - { until: rounds, result: { status: queued, waits_for: [{ type: message, name: next, until: null }] } }
    - { send: rounds1, input: one, if_busy: join }
    - { until: rounds, result: { status: queued, waits_for: [{ type: message, name: next (round 2) }] } }
    - { replace_worker: true }
    - { send: rounds2, input: two, if_busy: join }
    - { approve: rounds, result: { status: done, attempts: 1, output: [[[[one]], [[two]]], true] } }

- name: a receive without messages is empty, also in a replay that has some
  calls:
    - send: silence
      input: [{ receive: now, timeout_seconds: 0 }, { receive: soon, timeout_seconds: 0.05 }, ask: ok]
    - { wait: silence, result: { status: waiting } }
    - { send: silence1, input: [], if_busy: join }
    - { replace_worker: true }
    - { approve: silence, result: { status: done, output: [[], [], true] } }
    - { wait: silence1, result: { status: done, attempts: 1, taken_by: null } }

- name: a failed attempt keeps its messages for the next one
  calls:
    - { send: keeper, input: [{ receive: first }, fail: 1, { receive: first, timeout_seconds: 0 }] }
    - { send: keeper1, input: one, if_busy: join }
    - { wait: keeper, result: { status: done, attempts: 2, output: [[one], []] } }

- name: a receive that has lost a race takes nothing
  calls:
    - { send: loser, input: [race: [[nap: [patience, 0.05]], [{ receive: late }], closing], ask: ok] }
    - { wait: loser, result: { status: waiting, waits_for: [{ type: question }] } }
    - { send: loser1, input: [], if_busy: join }
    - { approve: loser, result: { status: done, output: [[], true] } }
    - { wait: loser1, result: { status: done, attempts: 1, taken_by: null } }

- name: a stopped message is not taken
  calls:
    - { send: picky, input: [ask: ok, { receive: first }] }
    - { send: picky1, input: withdrawn, if_busy: join }
    - { send: picky2, input: kept, if_busy: join }
    - { stop: picky1, result: { status: stopped } }
    - { approve: picky, result: { status: done, output: [true, [kept]] } }
