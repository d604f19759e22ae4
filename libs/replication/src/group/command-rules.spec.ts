import { CALLS_LEVEL, type ClientCommand, FENCED_APPENDS_LEVEL, type WriteCommand } from '#contracts';
import { EXACT_NUMBERS_LEVEL } from '../protocol/levels';
import { fitCommand } from './command-rules';

const write = (json: string): WriteCommand => ({
  kind: 'write',
  ns: 'a',
  operations: [
    { op: 'put', id: 'a', type: 'object', tags: {}, parents: [], bodyJson: json },
    { op: 'patch', id: 'b', format: 'merge', limitBytes: 100, patchJson: `{"body":${json}}` },
  ],
});

const withDoubleNumbers = (command: ClientCommand): ClientCommand =>
  fitCommand(command, EXACT_NUMBERS_LEVEL - 1);

describe('a command for a cluster in which some node reads numbers as doubles', () => {
  it('has its numbers as JavaScript prints them', () => {
    expect(withDoubleNumbers(write('[1.0,1e-05,-0]'))).toMatchObject(write('[1,0.00001,0]'));
  });

  it('is refused if that node would store or erase something else', () => {
    const condition = { text: '$.n', path: ['n'], operator: 'eq', value: 2 ** 53 } as const;
    const where = [{ ...condition, valueJson: '9007199254740993' }];
    expect(() => withDoubleNumbers(write('9007199254740993'))).toThrow('Finish the upgrade');
    expect(() => withDoubleNumbers({ kind: 'erasure', ns: 'a', filter: { where } })).toThrow(
      'Finish the upgrade',
    );
  });
});

test('only a large write with a key gets a short record, once every node supports it', () => {
  const idempotency = { key: 'k', fingerprint: 'f' };
  const large = write(`"${'x'.repeat(2_046)}"`);
  const isShort = (command: WriteCommand, level = CALLS_LEVEL): boolean =>
    (fitCommand(command, level) as WriteCommand).withShortRecord === true;
  expect(isShort({ ...large, idempotency })).toBe(true);
  expect(isShort({ ...large, idempotency, withShortRecord: true }, CALLS_LEVEL - 1)).toBe(false);
  expect([isShort(large), isShort({ ...write('1'), idempotency })]).toEqual([false, false]);
});

test.each([{ fence: { key: 'k', token: 1 } }, { ttlSeconds: 0 }])(
  'an append with %j waits for every node',
  (more) => {
    const plain = { op: 'append', id: 's', contentType: '', data: new Uint8Array(), isLast: true } as const;
    const operation = { ...plain, ...more };
    const commands: ClientCommand[] = [
      { kind: 'streams', ns: 'a', operations: [plain, operation] },
      { kind: 'calls', ns: 'a', calls: [{ kind: 'append', operation }] },
    ];
    for (const command of commands) {
      expect(() => fitCommand(command, FENCED_APPENDS_LEVEL - 1)).toThrow('Finish the upgrade');
      expect(fitCommand(command, FENCED_APPENDS_LEVEL)).toEqual(command);
    }
  },
);
