import type { Client } from '../src/index.js';
import { Caller, clientOf, conformanceCases, describeError } from './conformance-case.js';
import { ScriptedServer } from './scripted-server.js';

/** Declares the shared cases as tests of a client: the source code or the built package. */
export function testConformance(load: () => typeof Client): void {
  let server: ScriptedServer;
  beforeAll(async () => {
    server = await ScriptedServer.start();
  });
  afterAll(() => server.stop());

  for (const [file, cases] of conformanceCases()) {
    test.each(cases.map((one) => [one.name, one] as const))(
      `${file}: %s`,
      async (_, one) => {
        const script = await server.play(one);
        const caller = new Caller(clientOf(load(), one, script.urls));
        try {
          for (const step of one.calls) {
            const calls = step.calls ?? [step];
            const outcomes = await Promise.all(calls.map((call) => caller.execute(call)));
            const problems = (await script.report()).problems.filter((text) => !text.includes('not reached'));
            calls.forEach((call, at) => {
              const { result, error } = outcomes[at] ?? {};
              expect({ call, problems, error: describeError(error), result }).toMatchObject({
                problems: [],
                error: call.error ?? undefined,
                ...(call.result !== undefined && { result: call.result }),
              });
            });
          }
        } finally {
          const report = await script.close();
          expect(report.problems).toEqual([]);
          expect(report.flooded_bytes).toBeLessThanOrEqual(one.flood_limit_bytes ?? 0);
        }
      },
      60_000,
    );
  }
}
