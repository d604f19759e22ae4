// The events of Google's Agent Development Kit. See sdks/python/google-adk/FORMAT.md.
import { isRecord } from '../../values/json';
import { at, listAt, numberAt, parsed, textAt, usageOf } from '../fields';
import type { DecodeItems, Message, Part, Question } from '../transcript';

/** ADK requests an approval by calling this function, with the call of the tool as an argument. */
const CONFIRMATION = 'adk_request_confirmation';

export const decode: DecodeItems = (events, head) => {
  let questions: Question[] = [];
  for (const event of events) {
    if ((isByUser(event) && at(event, 'content')) || isRewind(event)) questions = [];
    for (const question of questionsOf(event)) questions.push(question);
  }
  const last = events.at(-1);
  const error = textAt(last, 'error_message') ?? textAt(last, 'error_code');
  const messages = events.map(messageOf).filter(({ parts }) => parts.length > 0);
  return { messages, questions, error, state: stateOf(events, head) };
};

const isByUser = (event: unknown): boolean => at(event, 'author') === 'user';
const isRewind = (event: unknown): boolean =>
  at(event, 'actions', 'rewind_before_invocation_id') !== undefined;

function messageOf(event: unknown): Message {
  const ts = new Date((numberAt(event, 'timestamp') ?? NaN) * 1000).toJSON() ?? undefined;
  const summary = at(event, 'actions', 'compaction', 'compacted_content');
  if (summary) return { role: 'system', name: 'Summary', ts, parts: partsOf(summary) };
  if (isRewind(event))
    return {
      role: 'system',
      ts,
      parts: [{ kind: 'text', text: 'The session was rewound to an earlier turn.' }],
    };
  const parts = partsOf(at(event, 'content'));
  if (isByUser(event)) return { role: 'user', ts, parts };
  const output = at(event, 'output');
  return {
    role: 'assistant',
    name: textAt(event, 'author'),
    model: textAt(event, 'model_version'),
    usage: usageOf(at(event, 'usage_metadata'), 'prompt_token_count', 'candidates_token_count'),
    ts,
    parts: output === undefined ? parts : [...parts, { kind: 'data', label: 'output', value: output }],
  };
}

const partsOf = (content: unknown): Part[] => listAt(content, 'parts').flatMap((part) => partOf(part) ?? []);

function partOf(part: unknown): Part | undefined {
  const [text, call, result] = [
    textAt(part, 'text'),
    at(part, 'function_call'),
    at(part, 'function_response'),
  ];
  if (text !== undefined)
    return text ? { kind: at(part, 'thought') ? 'reasoning' : 'text', text } : undefined;
  if (call)
    return { kind: 'call', id: idOf(call), name: textAt(call, 'name') ?? 'tool', input: at(call, 'args') };
  if (result) {
    const output = at(result, 'response');
    return { kind: 'result', id: idOf(result), output, isError: Boolean(at(output, 'error')) };
  }
  const file = at(part, 'inline_data') ?? at(part, 'file_data');
  if (file)
    return { kind: 'file', label: textAt(file, 'display_name') ?? textAt(file, 'mime_type') ?? 'file' };
  return { kind: 'data', label: 'part', value: part };
}

const idOf = (call: unknown): string => textAt(call, 'id') ?? textAt(call, 'name') ?? '';

function questionsOf(event: unknown): Question[] {
  const pending = new Set(listAt(event, 'long_running_tool_ids'));
  return listAt(event, 'content', 'parts')
    .map((part) => at(part, 'function_call'))
    .filter((call) => pending.has(idOf(call)))
    .map((call) => {
      const name = textAt(call, 'name');
      if (name !== CONFIRMATION)
        return {
          value: textAt(call, 'args', 'message') ?? `\`${name}\` waits for its result.`,
          callId: idOf(call),
        };
      const original = at(call, 'args', 'originalFunctionCall');
      return { value: `Approve the call of \`${textAt(original, 'name')}\`?`, callId: idOf(original) };
    });
}

/** Returns the session's own state. Other sessions can have changed the state of the app and the user. */
function stateOf(events: readonly unknown[], head: unknown): Record<string, unknown> {
  const changes = [
    parsed(textAt(head, 'state')),
    ...events.map((event) => at(event, 'actions', 'state_delta')),
  ];
  const entries = changes.filter(isRecord).flatMap((change) => Object.entries(change));
  return Object.fromEntries(entries.filter(([key]) => !/^(app|user):/.test(key)));
}
