import fc from 'fast-check';
import { turnsOf } from '../turns';
import { decode as claude } from './claude-agent-sdk';
import { FRAMEWORKS } from './frameworks';
import { messageOf, withUpdates } from './langgraph/messages';
import { decode as openAi } from './openai-agents';

describe('the messages of frameworks', () => {
  it('shows a LangChain call once if the content repeats it', () => {
    const content = [
      { type: 'thinking', thinking: 'Hm' },
      { type: 'tool_use', id: 'c', name: 'pay', input: {} },
      { type: 'image_url' },
    ];
    const tool_calls = [{ id: 'c', function: { name: 'pay', arguments: '{}' } }];
    expect(messageOf({ role: 'assistant', content, tool_calls }).parts).toEqual([
      { kind: 'reasoning', text: 'Hm' },
      { kind: 'file', label: 'image' },
      { kind: 'call', id: 'c', name: 'pay', input: '{}' },
    ]);
    expect([['ai', 'a'], 'b'].map(messageOf)).toMatchObject([
      { role: 'assistant' },
      { role: 'user', parts: [{ text: 'b' }] },
    ]);
  });

  it('replays updates that replace, remove and overwrite messages', () => {
    const [a, b, c] = ['a', 'b', 'c'].map((id) => ({ id, type: 'ai', content: id }));
    const edited = { ...a, content: 'edited' };
    expect(withUpdates([a, b], [c, [edited, { type: 'remove', id: 'b' }]])).toEqual([edited, c]);
    expect(withUpdates([a, b, a], [edited])).toEqual([a, b, edited]);
    expect(withUpdates([a], [[{ type: 'remove', id: '__remove_all__' }, b]])).toEqual([b]);
    expect(withUpdates([a], [{ value: [b] }, { __overwrite__: [c] }, 'd'])).toEqual([c, 'd']);
    expect(
      withUpdates(undefined, [
        ['user', 'a'],
        ['b', 'c'],
      ]),
    ).toEqual([['user', 'a'], 'b', 'c']);
  });

  it('asks only about OpenAI calls that the application has not run', () => {
    const items = [
      { type: 'function_call', callId: 'abandoned' },
      { role: 'user', content: 'Hi' },
      { type: 'web_search_call', id: 'hosted', status: 'completed' },
      { type: 'function_call', callId: 'done' },
      { type: 'function_call_result', callId: 'done', output: { type: 'text', text: 'Paid' } },
      { type: 'mcp_approval_request', id: 'open', name: 'pay' },
    ];
    const { messages, questions } = openAi(items, {});
    expect(questions).toEqual([{ callId: 'open', value: 'Approve the call of `pay`?' }]);
    expect(turnsOf(messages).map(({ results }) => results[0]?.output)).toEqual([
      undefined,
      undefined,
      'completed',
      'Paid',
      undefined,
    ]);
  });

  it('gives each call its own result if their ids repeat', () => {
    const call = (name: string) => ({ type: 'function_call', call_id: '0', name });
    const result = (output: string) => ({ type: 'function_call_output', call_id: '0', output });
    const user = { role: 'user', content: 'Hi' };
    const items = [call('abandoned'), user, call('a'), call('b'), call('c'), result('A'), result('B')];
    const { messages, questions } = openAi(items, {});
    const outputs = turnsOf(messages).map(({ results }) => results[0]?.output);
    expect(outputs).toEqual([undefined, undefined, 'A', 'B', undefined]);
    expect(questions).toEqual([{ callId: '0', value: 'Approve the call of `c`?' }]);
  });

  it('counts the tokens of a Claude response once, and reports its errors', () => {
    const usage = { input_tokens: 1, cache_read_input_tokens: 10, output_tokens: 2 };
    const block = (id: string) => ({ type: 'assistant', message: { id, usage, content: 'Overloaded' } });
    const { messages, error } = claude(
      [block('a'), block('a'), { ...block('b'), isApiErrorMessage: true }],
      {},
    );
    expect(messages.map((message) => message.usage?.input)).toEqual([undefined, 11, 11]);
    expect(error).toBe('Overloaded');
  });

  it('accepts items of any shape', async () => {
    const key = fc.constantFrom(
      ...'type role content message parts text name id tool_calls attachment usage __proto__'.split(' '),
    );
    const word = fc.constantFrom(
      ...'user assistant tool message reasoning function_call tool_use tool_result constructor'.split(' '),
    );
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        word,
        fc.jsonValue({ maxDepth: 0 }),
        fc.array(tie('value'), { maxLength: 3 }),
        fc.dictionary(key, tie('value')),
      ),
    }));
    const decoders = await Promise.all([...FRAMEWORKS.values()].map(([, load]) => load()));
    const check = fc.property(fc.array(value), value, (items, head) => {
      for (const { decode } of decoders) turnsOf(decode(items, head).messages);
      turnsOf(withUpdates(head, items).map(messageOf));
    });
    fc.assert(check, { seed: 1, numRuns: 300 });
  });
});
