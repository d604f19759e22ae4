# The replay machine of every SDK, without clocks; see FORMAT.md, "Conformance".
#
# Each attempt gets the notes of the earlier ones. A line is `events => actions`, and ends with the event `settled`.
# An event is `TYPE [ID] [KIND NAME] [FIELD=JSON]…`. KIND and NAME are the place of a call or an outcome. The error of the
# call `once pay` has the place `error pay`. `ms` is the time of the event, by default 0.
# The default `batch` of a call is the number of its line, from 0.
# An action is its type and its values, without places and quotes. `settle` and `note` are left out.
- name: sequential steps need no notes, and a deploy may add and remove them
  notes: []
  attempts:
    - - call 1 once a => start 1
      - finish 1 once a; call 2 once b => deliver 1; start 2
      - finish 2 once b => deliver 2
    - - outcome once a order=1; outcome once b order=2; call 1 once new => start 1
      - finish 1 once new; call 2 once b => deliver 1; deliver 2
      - end => close result

- name: an idle handler frees its slot, and regains it before an outcome
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - outcome question ok => wake; timer 3000
      - awake; call 2 sleep day; finish 2 => deliver 1; start 2; rest; timer 60000
      - output => timer 60000
      - outcome child cancelled => rest
      - timer => close suspension true
      - call 3 once late; end =>

- name: a new effect regains a slot, and another worker continues if there is none
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - call 2 once mail => wake; timer 60000
      - timer => close handover

- name: a question opens beside an effect, which finishes before the suspension
  suspend_after_ms: 0
  attempts:
    - - call 1 question ok; call 2 once pay; finish 1 => start 1; start 2; publish
      - finish 2 once pay => deliver 2; close suspension true

- name: a block with a wait inside waits, unless a nested one works
  attempts:
    - - hold 1; hold 2 parent=1; call 3 sleep nap parent=1; finish 3 => start 1; start 2; start 3
      - finish 2 => rest; timer 60000

- name: the approval of a framework is answered only in a replay
  attempts:
    - - call 1 once pay; call 2 question ok suspends=true; finish 2 => start 1; start 2; publish
      - outcome question ok =>
      - finish 1 once pay => deliver 1; close suspension false

- name: a suspension names a wait that may have lost a race
  attempts:
    - - call 1 once work; call 2 sleep deadline; finish 2 => start 1; start 2
      - finish 1 once work => deliver 1; rest; timer 60000
      - timer => close suspension true sleep deadline

- name: a race has the winner that the handler saw, not the first commit
  notes: [open child north, outcome once south, outcome child north]
  attempts:
    - - call 1 child north; call 2 once south; finish 1 => start 1; start 2
      - finish 2 once south; outcome child north => deliver 2; deliver 1
    - - outcome child north order=1; outcome once south order=2 =>
      - call 1 child north; call 2 once south => deliver 2
      - => deliver 1

- name: outcomes that no attempt has seen keep the order of their commits
  attempts:
    - - outcome sleep hour order=2; outcome question ok order=1; call 1 sleep hour; call 2 question ok => deliver 2
      - => deliver 1

- name: a call that the handler's own timer has overtaken waits for that again
  attempts:
    - - call 1 once slow => start 1
      - call 2 once fallback ms=2000 => start 2
      - finish 1 once slow => deliver 1
    - - outcome once slow; call 1 once slow => rest; timer 6000
      - call 2 once fallback => wake; timer 60000
      - awake => start 2; deliver 1
    - - outcome once slow; call 1 once slow => rest; timer 6000
      - timer; awake; call 2 once other => wake; timer 60000; deliver 1; close stuck the call of once fallback once slow

- name: a timer can overtake a call before the handler has settled
  notes: [open once slow, call once fallback]
  attempts:
    - - call 1 once slow; call 2 once fallback batch=1 => start 1; start 2

- name: a call keeps its place before an outcome if a replay has noted it again
  attempts:
    - - call 1 once pay => start 1
      - finish 1 error pay error="new"; call 2 once slow => keep 1 true; deliver 1; keep 1 false; start 2
      - call 3 once fallback => start 3
      - finish 2 once slow => deliver 2
    - - outcome error pay error="final"; outcome once slow; call 1 once pay; settled; call 2 once slow; call 3 once fallback batch=1 => deliver 1; start 3; deliver 2
    - - outcome error pay error="final"; outcome once slow; call 1 once pay; settled; call 2 once slow => deliver 1; rest; timer 3000

- name: output or a block after a timer delays the overtaken outcome
  attempts:
    - - call 1 once slow => start 1
      - activity lane="" batch=1 ms=2000 =>
      - finish 1 once slow => deliver 1
    - - outcome once slow; call 1 once slow => rest; timer 6000
      - activity lane="" batch=1; awake => wake; timer 60000; deliver 1
    - - outcome once slow; call 1 once slow => rest; timer 6000
      - timer; awake; end => wake; timer 60000; deliver 1; close result

- name: no outcome overtakes a commit of output
  attempts:
    - - outcome question ok order=1; outcome sleep nap order=2; call 1 question ok; call 2 sleep nap => deliver 1
      - hold 3 isStarted=true isCommit=true =>
      - finish 3 => deliver 2

- name: a replay continues if a semaphore has only changed the order, but not if a branch was slow
  attempts:
    - - call 1 once a; call 2 once b batch=1 => start 1; start 2
      - finish 2 once b; finish 1 once a => deliver 2; deliver 1
    - - outcome once a; outcome once b; call 1 once a => rest; timer 3000
      - timer; awake; call 2 once b => wake; timer 60000; deliver 1; deliver 2
      - call 3 once new => start 3
    - - outcome once a; outcome once b; call 1 once a => rest; timer 3000
      - timer; awake; end => wake; timer 60000; deliver 1; close stuck the call of once b once a

- name: a deploy may add a wait before a parallel step
  attempts:
    - - call 1 once a; call 2 once b => start 1; start 2
      - finish 2 once b; finish 1 once a => deliver 2; deliver 1
    - - outcome once a; call 1 once a; call 2 sleep new; finish 2 => start 2; rest; timer 60000

- name: the next call of a limiter doesn't make an error final
  attempts:
    - - call 1 once a => start 1
      - finish 1 error a error="new"; call 2 once b; end causes=[1] => keep 1 true; deliver 1; keep 1 false; start 2
      - finish 2 once b => deliver 2; drop 1; close result
    - - call 1 once a branch=1 => start 1
      - finish 1 error a error="new"; call 2 once c branch=2 => keep 1 true; deliver 1; start 2

- name: a cancelled call stays pending until it is cancelled again
  suspend_after_ms: 0
  attempts:
    - - call 1 once flight => start 1
      - cancel 1 ms=6000; call 2 once train ms=6000 => keep 1 true; keep 1 false; abort 1; start 2
    - - outcome once flight; outcome once train; call 1 once flight => rest; timer 12000
      - cancel 1; call 2 once train => keep 1 false; wake; timer 3000
      - awake => deliver 2

- name: a timeout in a replay can't choose another path
  attempts:
    - - call 1 once a; call 2 once b => start 1; start 2
      - finish 2 once b; finish 1 once a => deliver 2; deliver 1
    - - outcome once a; call 1 once a => rest; timer 3000
      - cancel 1; call 2 once fallback => keep 1 true; close stuck the outcome of once a once a

- name: a timeout that fails the attempt leaves its wait open
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - cancel 1; end causes=[] mayBeTimeout=true; finish 1 => abort 1; start 1; close suspension true
    - - outcome question ok; call 1 question ok => deliver 1

- name: a cleanup after a timeout leaves the wait open, whether or not the timeout cancels that
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - cancel 1; call 2 once unlock => abort 1; wake; timer 60000
      - awake => start 2
      - finish 2 once unlock; end causes=[] mayBeTimeout=true cleanupFrom=2; finish 1 => deliver 2; start 1; close suspension true
    - - outcome once unlock; call 1 question ok; finish 1 => start 1; rest; timer 60000
      - call 2 once unlock => wake; timer 60000
      - awake; end causes=[] mayBeTimeout=true cleanupFrom=2 => deliver 2; rest; close handover 1000
    - - outcome question ok; call 1 question ok => deliver 1
      - call 2 once pay => start 2

- name: a cleanup after a later error doesn't revoke a handled timeout
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - cancel 1; call 2 once refund => abort 1; wake; timer 60000
      - awake => start 2
      - finish 2 once refund; call 3 once unlock => deliver 2; start 3
      - finish 3 once unlock; end causes=[] mayBeTimeout=true cleanupFrom=3 => deliver 3; close result

- name: output after an uncaught timeout doesn't delay the answer
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - activity lane="" batch=1; end causes=[] mayBeTimeout=true => close handover 1000
    - - outcome question ok; call 1 question ok => deliver 1

- name: the loser of a race has not timed out
  attempts:
    - - hold 1; call 2 sleep deadline; finish 2 => start 1; start 2
      - finish 1; cancel 2 isLoser=true; end causes=[] mayBeTimeout=true => abort 2; close result

- name: a stuck tool also gets an outcome that may release its missing call
  attempts:
    - - call 1 once a lane="/t"; call 2 once b lane="/t" batch=1 => start 1; start 2
      - finish 2 once b; finish 1 once a => deliver 2; deliver 1
    - - outcome once a; outcome once b; call 1 once a lane="/t" => rest; timer 3000
      - timer => wake; timer 60000
      - awake; call 2 once b lane="/t" => deliver 1; deliver 2
      - end => close result

- name: a timeout of a working function fails the attempt, although a sleep is open
  attempts:
    - - call 1 once a; call 2 sleep deadline; finish 2 => start 1; start 2
      - cancel 1; cancel 2; end causes=[] mayBeTimeout=true => keep 1 true; abort 2
      - finish 1 once a => drop 1; close result

- name: a timeout within a function of once leaves its wait open, whether or not it cancels that
  attempts:
    - - call 1 once a; call 2 question ok parent=1 lane="a"; finish 2 => start 1; start 2; rest; timer 60000
      - cancel 2; finish 1 error a error="new" => abort 2; wake; timer 60000
      - awake; end causes=[1] mayBeTimeout=true; finish 2 => keep 1 true; deliver 1; start 2; drop 1; close suspension true
    - - call 1 once a; call 2 question ok parent=1 lane="a"; finish 2 => start 1; start 2; rest; timer 60000
      - finish 1 error a error="new" => wake; timer 60000
      - awake; end causes=[1] mayBeTimeout=true => keep 1 true; deliver 1; drop 1; rest; close handover 1000
    - - call 1 once a; call 2 question ok; finish 2 => start 1; start 2; publish
      - finish 1 error a error="new"; end causes=[1] mayBeTimeout=true => keep 1 true; deliver 1; drop 1; close result

- name: an error beside an awaited question causes a replay, and one after a race a failure
  attempts:
    - - hold 1; call 2 question ok parent=1; finish 2 => start 1; start 2; rest; timer 60000
      - finish 1; end causes=[] mayBeTimeout=true => close handover 1000
    - - outcome question ok; call 1 question ok; call 2 sleep day; finish 2 => start 2; deliver 1
      - => rest; timer 60000
      - end causes=[] mayBeTimeout=true => close result

- name: the error of a block beside a deadline is a failure
  attempts:
    - - hold 1; call 2 sleep deadline; finish 2 => start 1; start 2
      - finish 1; end causes=[] mayBeTimeout=true => close result

- name: after an error, a replay starts nothing but the recorded call
  attempts:
    - - call 1 once card => start 1
      - finish 1 error card error="new"; call 2 once wallet => keep 1 true; deliver 1; keep 1 false; start 2
    - - outcome error card error="final"; call 1 once card => deliver 1
      - call 2 once refund => rest; timer 3000
      - leave => close handover
    - - outcome error card error="final"; call 1 once card => deliver 1
      - call 2 once refund => rest; timer 3000
      - timer => close divergence once wallet once refund
    - - outcome error card error="final"; call 1 once card => deliver 1
      - end => close divergence once wallet
    - - outcome error card error="final"; call 1 once card => deliver 1
      - call 2 once wallet => start 2

- name: an error that fails the attempt is retried, although another branch has continued
  attempts:
    - - call 1 once pay; call 2 once a => start 1; start 2
      - finish 1 error pay error="new" => keep 1 true; deliver 1
      - finish 2 once a; call 3 once b => deliver 2; start 3
      - finish 3 once b; end causes=[1] => deliver 3; drop 1; close result
    - - outcome once a; call 1 once pay; call 2 once a => start 1; deliver 2
      - finish 1 once pay => deliver 1
      - call 3 once ship => start 3

- name: a function whose error can't be rebuilt is called again
  attempts:
    - - outcome error card error="final"; call 1 once card => deliver 1
      - repeat 1; end => drop 1; close handover

- name: an interrupted tool must repeat its calls, also beside a working block
  attempts:
    - - call 1 once order/7 lane="/t" rule="tool" => start 1
    - - hold 1; call 2 once order/8 lane="/t" rule="tool" => start 1; timer 63000
      - timer => close divergence once order/7 once order/8

- name: no call waits for a step behind a checkpoint
  attempts:
    - - call 1 question ok lane="/a"; finish 1; call 2 once pay lane="/b" => start 1; start 2; publish
      - call 3 sleep nap rule="resumed"; finish 3; call 4 once mail rule="resumed" => start 3; start 4
      - finish 2 once pay; finish 4 once mail => deliver 2; deliver 4
    - - outcome question ok; call 1 question ok lane="/a" => deliver 1
      - outcome sleep nap; call 2 sleep nap rule="resumed" => deliver 2

- name: a shutdown lets an effect finish with its nested calls, and starts no other
  attempts:
    - - call 1 once pay; leave; call 2 once mail => start 1
      - call 3 once log parent=1 lane="pay" => start 3
      - finish 3 once log => deliver 3
      - finish 1 once pay; end => deliver 1; close handover

- name: a call that a shutdown has refused still decides a race
  attempts:
    - - call 1 once slow; leave => start 1
      - call 2 once fallback =>
      - finish 1 once slow => deliver 1; close handover
    - - outcome once slow; call 1 once slow => rest; timer 3000

- name: a shutdown keeps an error that still waits for its turn
  attempts:
    - - call 1 once card; call 2 once mail => start 1; start 2
      - finish 2 once mail => deliver 2
    - - call 1 once card; leave => start 1
      - finish 1 error card error="new" => keep 1 true; close handover

- name: an effect that outlasts the drain is cut off
  attempts:
    - - call 1 once pay; end => start 1
      - deadline => close result

- name: calls with one name share one function
  attempts:
    - - call 1 once pay; call 2 once pay => start 1
      - finish 1 once pay => deliver 1; deliver 2

- name: a new effect waits until the handler has reached the steps of its version
  attempts:
    - - step once pay isRequired=true calledMs=2000; outcome once pay =>
      - call 1 once mail isNew=true => rest; timer 6000
      - call 2 once pay => wake; timer 60000
      - awake => start 1; deliver 2
    - - step once refund isRequired=true; outcome once refund =>
      - call 1 once ship isNew=true => rest; timer 3000
      - timer => close divergence once refund once ship

- name: a required step delays neither a wait, nor an effect that has started before, nor another task
  attempts:
    - - step once pay isRequired=true; call 1 sleep nap; call 2 once mail => start 1; start 2
    - - step once pay isRequired=true task="a" =>
      - call 1 once mail isNew=true task="b" lane="/b" => start 1
      - call 2 once ship isNew=true task="a" lane="/a" =>

- name: a step of another version delays nothing
  attempts:
    - - step once pay; outcome once pay; call 1 once mail isNew=true => start 1

- name: the steps inside a function that is not called again count as reached
  attempts:
    - - step once order isRequired=true; step once pay isRequired=true; outcome once order; outcome once pay =>
      - call 1 once order => deliver 1
      - call 2 once mail isNew=true => rest; timer 3000
      - skip once pay; awake => wake; timer 60000; start 2

- name: a replay may leave out a call of a batch, unless its version has stored that call or it changes the path
  attempts:
    - - call 1 once cached; call 2 once stock => start 1; start 2
      - finish 1 once cached; finish 2 once stock => deliver 1; deliver 2
    - - step once cached; step once stock; outcome once stock; call 1 once stock => rest; timer 3000
      - timer; awake => wake; timer 60000; deliver 1
      - call 2 once ship isNew=true => start 2
    - - step once cached isRequired=true; step once stock; outcome once stock; call 1 once stock => rest; timer 3000
      - timer; awake => wake; timer 60000; deliver 1
      - call 2 once ship isNew=true => rest; timer 3000
      - timer => close divergence once cached once ship
    - - step once cached; step once stock; step once refund; outcome once stock; call 1 once stock => rest; timer 3000
      - timer; awake => wake; timer 60000; deliver 1
      - call 2 once ship isNew=true => rest; timer 3000
      - timer => close divergence once refund once ship

- name: a displaced handler is replayed if a wait is its only open call
  attempts:
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - outcome question ok => wake; timer 3000
      - displaced => close suspension true
    - - outcome question ok; call 1 question ok; displaced => deliver 1

- name: a displaced handler continues if a replay would lose its other calls or its timer
  attempts:
    - - call 1 question ok; call 2 sleep day; finish 1; finish 2 => start 1; start 2; rest; timer 60000
      - outcome question ok => wake; timer 3000
      - displaced; awake => deliver 1; rest; timer 60000
    - - call 1 question ok; finish 1 => start 1; rest; timer 60000
      - call 2 once remind => wake; timer 60000
      - displaced; awake => start 2

- name: a repeated call needs no note, even if another call with its name was cancelled
  notes: ["open once pay\n2", outcome once pay, "cancel once pay\n2"]
  attempts:
    - - outcome once pay; call 1 once pay; call 2 once pay => deliver 1
      - cancel 2; call 3 once pay => keep 2 true; deliver 3
