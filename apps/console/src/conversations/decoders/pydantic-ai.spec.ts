import { decode } from './pydantic-ai';

/** Goal: the cases that the browser test of the adapter lacks. */
describe('the decoder of Pydantic AI', () => {
  const entry = (id: string, parent_id: string | null, state = 'complete'): object => {
    const content = [id, { kind: 'binary', media_type: 'image/png', data: 'AAAA' }];
    return {
      id,
      parent_id,
      message: { kind: 'request', state, parts: [{ part_kind: 'user-prompt', content }] },
    };
  };
  const shown = (text: string): object => ({
    role: 'user',
    parts: [{ text }, { kind: 'file', label: 'image/png' }],
  });

  it('shows only the current branch, and its interruption', () => {
    const items = [entry('a', null), entry('b', 'a', 'interrupted'), entry('left', 'a')];
    expect(decode(items, { record: '{"head_id":"b"}' })).toMatchObject({
      messages: [shown('a'), shown('b')],
      error: 'The last run was interrupted.',
    });
  });

  it('finds a large record in the log, and ends at a cycle', () => {
    const items = [entry('a', 'b'), entry('b', 'a'), { record: { head_id: 'b', title: 'Kettle' } }];
    expect(decode(items, { record: null })).toMatchObject({
      messages: [shown('a'), shown('b')],
      state: { title: 'Kettle' },
    });
  });
});
