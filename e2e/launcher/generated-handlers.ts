// Generates scripts for the workers of sdks/runs. Without `errors`, the result of a script doesn't depend on its timing.
import type { SeededStream } from '#testkit';

export type Steps = readonly object[];

/** The constructs that a script may have, besides effects, output, caught errors and parallel branches. */
export interface Constructs {
  readonly waits: boolean;
  readonly loops: boolean;
  /** `allSettled`, `finally`, resources and un-awaited branches around waits, which workers of 0.3 get wrong. */
  readonly unwinding: boolean;
  /** A thread can't be cancelled, so the blocking client has neither races nor timeouts. */
  readonly races: boolean;
  /** Plain work and the language's own timers beside a wait need a handler that stays in memory. */
  readonly plainWork: boolean;
  /** Outages of effects, with retry policies, clean-up steps and spawned branches. They can fail the run. */
  readonly errors: boolean;
}

const DAY_SECONDS = 86_400;

/** An outage lasts for some calls, or until the run is retried. A policy has a number of tries and a delay. */
function generateOutage(random: SeededStream): object {
  return {
    outage: random.pick([1, 1, 2, 'first run']),
    retry: random.pick([undefined, undefined, [2, 0], [3, 0.02]]),
  };
}

/** Each name begins with the path of its branch. No client answers a question with the id `never`. */
export function generateHandler(random: SeededStream, branch: string, depth: number, may: Constructs): Steps {
  return Array.from({ length: 1 + random.below(depth > 0 ? 4 : 2) }, (_, at): Steps => {
    const name = `${branch}:${random.below(1e6)}${may.loops ? '' : '-$'}`;
    const inner = (changes: Partial<Constructs> = {}): Steps =>
      generateHandler(random, branch, depth - 1, { ...may, ...changes });
    const parallel = (letter: string, changes: Partial<Constructs> = {}): Steps =>
      generateHandler(random, `${branch}.${at}${letter}`, depth - 1, { ...may, ...changes });
    const effect = { name, ms: random.pick([0, 30, 120]) };
    const failing = [{ effect: { ...effect, fails: true } }];
    const endless = random.pick<Steps>([
      [{ nap: [name, DAY_SECONDS] }],
      [{ question: { id: `never ${name}` } }],
    ]);

    const choices: Steps[] = [[{ emit: name }], [{ emit: name }], [{ effect }]];
    if (may.plainWork) choices.push([{ sleep: 40 }]);
    if (may.waits)
      choices.push(
        [{ question: { id: 'approve', data: name } }],
        [{ nap: [name, 0.05] }],
        [{ call: { name, input: [{ effect }] } }],
      );
    const unreliable = (): Steps => [{ effect: { ...effect, ...generateOutage(random) } }];
    if (may.errors) choices.push(unreliable(), unreliable(), unreliable(), unreliable());
    if (depth === 0) return random.pick(choices);

    choices.push(
      [{ all: [parallel('a'), parallel('b')] }],
      [{ all: [[{ effect: { name, ms: 120 } }], parallel('c')] }],
      [{ effect: { ...effect, steps: inner({ waits: false }) } }],
      [{ attempt: [failing, inner()] }],
      [{ attempt: [failing, []] }, { attempt: [failing, []] }, { effect }],
    );
    if (may.loops) choices.push([{ loop: [2, inner({ loops: false })] }]);
    if (may.unwinding)
      choices.push(
        [{ settled: [parallel('d'), failing, parallel('e')] }],
        [{ cleanup: [inner(), [{ effect }]] }],
        [{ resource: [{ name, ms: 120 }, parallel('f', { errors: false })] }],
        [{ background: [parallel('g', { errors: false }), parallel('h', { errors: false })] }],
      );
    if (may.errors)
      choices.push(
        [{ attempt: [unreliable(), inner()] }],
        [{ attempt: [unreliable(), [{ effect }]] }],
        [{ cleanup: [unreliable(), inner()] }],
        [{ cleanup: [inner(), unreliable()] }],
        [{ effect: { ...effect, ...generateOutage(random), steps: inner({ waits: false }) } }],
      );
    // A branch must not outlast the function of an effect, and such a function has no waits.
    if (may.errors && may.waits)
      choices.push(
        [{ spawn: parallel('i') }, { effect }],
        [{ spawn: [...unreliable(), ...parallel('j')] }, { nap: [name, 0.05] }],
        [{ stray: unreliable() }],
        [{ call: { name, input: inner({ waits: false }) } }],
      );
    if (may.races) choices.push([{ overtake: [name, [{ sleep: 50 }]] }]);
    if (may.races && may.waits)
      choices.push(
        [{ race: [inner(), endless, random.pick(['closing', 'plain'])] }],
        [{ overtake: [name, [{ nap: [name, 0.05] }]] }],
      );
    if (may.races && may.waits && may.plainWork) choices.push([{ impatient: endless }, { effect }]);
    return random.pick(choices);
  }).flat();
}
