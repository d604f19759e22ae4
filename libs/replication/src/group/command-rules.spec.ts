import type { ClientCommand } from '#contracts';
import { EXACT_NUMBERS_LEVEL } from '../protocol/levels';
import { fitCommand } from './command-rules';

const write = (json: string): ClientCommand => ({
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
