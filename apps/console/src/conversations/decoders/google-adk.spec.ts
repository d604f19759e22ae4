// Goal: the events that the browser test of the adapter doesn't produce are shown too.
import { decode } from './google-adk';

const call = { function_call: { id: '1', name: 'ask' } };
const request = { author: 'agent', long_running_tool_ids: ['1'], content: { parts: [call] } };

describe('Google ADK', () => {
  it('shows a question until the user responds or rewinds', () => {
    expect(decode([request, { author: 'agent' }], {}).questions).toEqual([
      { callId: '1', value: '`ask` waits for its result.' },
    ]);
    expect(decode([request, { author: 'user', content: {} }], {}).questions).toEqual([]);
    expect(decode([request, { actions: { rewind_before_invocation_id: 'a' } }], {}).questions).toEqual([]);
  });

  it('shows thoughts, files, summaries and the last error', () => {
    const parts = [{ text: 'Hm', thought: true }, { inline_data: { mime_type: 'image/png', data: 'AA==' } }];
    const summary = { actions: { compaction: { compacted_content: { parts: [{ text: 'So far' }] } } } };
    const events = [{ content: { parts }, timestamp: 1e300 }, summary, { error_code: 'SAFETY' }];
    expect(decode(events, {})).toMatchObject({
      error: 'SAFETY',
      messages: [
        { ts: undefined, parts: [{ kind: 'reasoning' }, { kind: 'file', label: 'image/png' }] },
        { role: 'system', parts: [{ text: 'So far' }] },
      ],
    });
  });

  it("applies the events to the session's own state", () => {
    const events = [{ actions: { state_delta: { b: 2, 'user:c': 3 } } }];
    expect(decode(events, { state: '{"a":Infinity,"b":1}' }).state).toEqual({ a: 'Infinity', b: 2 });
  });
});
