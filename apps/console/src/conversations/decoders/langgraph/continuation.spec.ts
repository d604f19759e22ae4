import { codeFor } from './continuation';

const body = { thread_id: 't', checkpoint_ns: '', checkpoint_id: 'c' };

describe('the code that continues a thread', () => {
  it.each([
    ['msgpack', 'Python', /^from langgraph.types import Command\n.*Command\(resume="yes"\)/s],
    ['json', 'TypeScript', /^import \{ Command \} from "@langchain\/langgraph";\n.*resume: "yes"/s],
  ])('of the type %s is %s, with its import', (type, language, text) => {
    expect(codeFor({ ...body, type }, {}, [{ id: 'a', value: 'Pay?' }])).toEqual({
      language,
      text: expect.stringMatching(text) as string,
    });
  });

  it('resumes several interrupts by their ids, with a decision for each requested action', () => {
    const interrupts = [
      { id: 'a', value: 'Pay?' },
      { id: 'b', value: { action_requests: [{}, {}] } },
    ];
    expect(codeFor(body, {}, interrupts).text).toContain(
      '{"a":"yes","b":{"decisions":[{"type":"approve"},{"type":"approve"}]}}',
    );
  });
});
