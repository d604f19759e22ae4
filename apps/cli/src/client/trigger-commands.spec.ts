import { ScriptedNode } from '../../test/scripted-node';

/** Goal: the options become a definition, and a list shows why a trigger waits. Method: a small HTTP server. */
const DAILY = { id: 'daily', cron: '0 7 * * *', time_zone: 'Asia/Tokyo', paused: false, state: 'active' };
const node = new ScriptedNode(DAILY);

it.each([
  [
    ['--cron', '0 7 * * *', '--time-zone', 'Asia/Tokyo', '--paused'],
    '{"cron":"0 7 * * *","time_zone":"Asia/Tokyo","paused":true}',
  ],
  [
    ['--every-seconds', '90', '--input', '1.0', '--spread-seconds', '5'],
    '{"every_seconds":90,"input":1.0,"spread_seconds":5}',
  ],
  [
    ['--prefix', 't/', '--where', '$.n>1', '--agent', 'a'],
    '{"changes":{"where":{"$.n":{"gt":1}},"prefix":"t/"},"agent":"a"}',
  ],
  [['--changes', '{}', '--max-runs-per-hour', '7'], '{"changes":{},"max_runs_per_hour":7}'],
])('put with %j sends its definition', async (options, body) => {
  const { code, out } = await node.run(['triggers', 'put', 'a', 'daily', ...options]);
  expect(node.received).toMatchObject([{ method: 'PUT', url: '/v1/a/triggers/daily', body }]);
  expect([code, JSON.parse(out)]).toMatchObject([0, DAILY]);
});

it.each([
  ['pause', true],
  ['resume', false],
])('%s sends the stored definition with a pause that outlasts other puts: %s', async (command, paused) => {
  await node.run(['triggers', command, 'a', 'daily']);
  const body = JSON.stringify({ cron: DAILY.cron, time_zone: DAILY.time_zone, paused, keep_paused: paused });
  expect(node.received).toMatchObject([{ method: 'GET' }, { method: 'PUT', body }]);
});

it.each([
  [['put', 'a', 'daily']],
  [['put', 'a', 'daily', '--cron', '0 7 * * *', '--type', 'ticket']],
  [['put', 'a', 'daily', '--changes', '{}', '--type', 'ticket']],
  [['put', 'a', 'daily', '--changes', '[]']],
  [['put', 'a', 'daily', '--every-seconds', 'often']],
  [['get', 'a', '']],
  [['list', 't/*']],
])('%j is a usage error, and sends no request', async (args) => {
  const { code, err } = await node.run(['triggers', ...args]);
  expect(err).not.toContain('client.runs');
  expect({ code, received: node.received }).toEqual({ code: 2, received: [] });
});

it('lists the definition, the state with its reason, the next time and the last run', async () => {
  const triggers = [
    { ...DAILY, next_at: '2027-01-04T22:00:00.000Z', last_run: 'r1' },
    { id: 'sync', every_seconds: 90, state: 'paused' },
    { id: 'triage', changes: { type: 'ticket' }, agent: 'clerk', state: 'throttled', reason: 'rate' },
  ];
  node.reply = { status: 200, text: JSON.stringify(triggers) };
  const { out } = await node.run(['triggers', 'list', 'a', '--output', 'table']);
  expect(out.replace(/ +/g, ' ').split('\n')).toEqual([
    'ID FIRES AGENT STATE NEXT LAST RUN',
    'daily 0 7 * * * (Asia/Tokyo) active 2027-01-04T22:00:00Z r1',
    'sync every 90 s paused',
    'triage changes {"type":"ticket"} clerk throttled (rate)',
    '',
  ]);
});
