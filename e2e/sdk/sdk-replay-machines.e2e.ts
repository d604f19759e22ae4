import { isDeepStrictEqual } from 'node:util';
import { SeededStream } from '#testkit';
import { type GeneratedAttempt, generateAttempts } from '../launcher/generated-attempts';
import { runPython } from '../launcher/run-workers';

const SEED = Number(process.env['REPLAYS_SEED'] ?? 1);
const RUNS = Number(process.env['REPLAYS'] ?? 300);

const EVENTS =
  'activity awake call cancel deadline displaced end fail finish hold leave outcome output repeat settled skip step timer';
const ACTIONS = 'abort close deliver drop keep note publish rest settle start timer wake';
const NOTES = 'activity call cancel open outcome revoke';
const CLOSINGS = 'divergence failure handover result stuck suspension';

const distinct = (words: readonly string[]): string => [...new Set(words)].sort().join(' ');

/** One line for each event, with its actions. The order of their fields doesn't count. */
function linesOf({ steps }: GeneratedAttempt, actions: readonly unknown[]): string[] {
  const sorted = (_: string, value: unknown): unknown =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  return steps.map(({ event }, at) => `${JSON.stringify(event)} => ${JSON.stringify(actions[at], sorted)}`);
}

/**
 * Goal: a run can move between workers of both languages. Method: random events, which react to TypeScript's replay machine,
 * must give the same actions in Python's. REPLAYS_SEED selects them.
 */
describe(`generated attempts (seed ${SEED})`, () => {
  let attempts: GeneratedAttempt[];
  beforeAll(() => {
    const random = new SeededStream(SEED);
    attempts = Array.from({ length: RUNS }, (_, at) => generateAttempts(random.fork(`${at}`))).flat();
  });

  test('have all events, actions, notes and ends', () => {
    const steps = attempts.flatMap((attempt) => attempt.steps);
    const actions = steps.flatMap((step) => step.actions);
    expect(distinct(steps.map(({ event }) => event.type))).toBe(EVENTS);
    expect(distinct(actions.map(({ type }) => type))).toBe(ACTIONS);
    expect(distinct(attempts.flatMap(({ notes }) => notes.map(({ type }) => type)))).toBe(NOTES);
    expect(distinct(actions.flatMap((action) => (action.type === 'close' ? action.as : [])))).toBe(CLOSINGS);
  });

  test('give equal actions in both SDKs', () => {
    const input = attempts.map((attempt) => JSON.stringify(attempt)).join('\n');
    const output = runPython('replay.py', input).split('\n');
    for (const [at, attempt] of attempts.entries()) {
      const actions = attempt.steps.map((step) => step.actions);
      const python = JSON.parse(output[at]!) as unknown[];
      // Only a difference needs the lines, which take much longer.
      if (!isDeepStrictEqual(python, actions))
        expect(linesOf(attempt, python)).toEqual(linesOf(attempt, actions));
    }
  });
});
