// The items of the OpenAI Agents SDK. Python stores those of the Responses API; TypeScript has its own names.
import { at, textAt } from '../fields';
import type { DecodeItems, Message, Part, Question } from '../transcript';
import { callIdOf, callOf, outputOf, partsOf, reasoningOf } from './content';

/** The application runs these tools. The provider runs the others, and stores no separate result. */
const LOCAL_CALL =
  /^(function|custom_tool|computer|shell|local_shell|apply_patch)_call$|^mcp_approval_request$/;

export const decode: DecodeItems = (items) => {
  const messages: Message[] = [];
  // Ids can repeat; a result completes the first call with its id.
  let open: Question[] = [];
  for (const item of items.map(unwrapped)) {
    const type = textAt(item, 'type') ?? 'message';
    const message =
      type === 'message' ? messageOf(item) : ({ role: 'assistant', parts: activityOf(item, type) } as const);
    if (message.role === 'user') open = [];
    for (const part of message.parts) {
      const completed = part.kind === 'result' ? open.findIndex(({ callId }) => callId === part.id) : -1;
      if (completed >= 0) open.splice(completed, 1);
      if (part.kind === 'call' && LOCAL_CALL.test(type))
        open.push({ value: `Approve the call of \`${part.name}\`?`, callId: part.id });
    }
    messages.push(message);
  }
  return { messages, questions: open };
};

/** TypeScript wraps the approvals of hosted MCP tools. */
function unwrapped(item: unknown): unknown {
  const inner = at(item, 'providerData');
  const type = [textAt(inner, 'type'), textAt(item, 'name')].find((name) =>
    name?.startsWith('mcp_approval_'),
  );
  return type && textAt(item, 'type') === 'hosted_tool_call' ? { ...(inner as object), type } : item;
}

function messageOf(item: unknown): Message {
  const role = textAt(item, 'role');
  const parts = partsOf(at(item, 'content') ?? item);
  return { role: role === 'user' || role === 'assistant' ? role : 'system', parts };
}

function activityOf(item: unknown, type: string): Part[] {
  const id = callIdOf(item);
  const output = outputOf(
    at(item, 'output') ?? at(item, 'result') ?? at(item, 'results') ?? at(item, 'outputs'),
  );
  const isError = at(item, 'status') === 'failed';
  if (type === 'reasoning') return [reasoningOf(item) ?? []].flat();
  if (type === 'mcp_approval_response') {
    const decision = at(item, 'approve') === true ? 'Approved' : 'Rejected';
    return [{ kind: 'result', id: textAt(item, 'approval_request_id') ?? '', output: decision }];
  }
  if (/_(output|result)$/.test(type)) return [{ kind: 'result', id, output, isError }];
  if (LOCAL_CALL.test(type)) return [callOf(item)];
  if (type.endsWith('_call'))
    return [callOf(item), { kind: 'result', id, output: output ?? at(item, 'status'), isError }];
  return [{ kind: 'data', label: type, value: item }];
}
