// Reads the body of a POST. Of all messages that the browser sends, only a user's message, approvals and results are used.
import type { UIMessage } from 'ai';
import { filesPathOf, isFilePart, isLargeFile, isStoredFile, MAX_FILES } from './files.js';
import { resultIdOf } from './questions.js';

/** With the chat's id, that of a message is part of the id of a run, which has up to 256 bytes. */
const ID = /^[\w.:@-]{1,120}$/;
const FILE_URL = /^(data:[^,]*,|https:\/\/)/;
const MAX_REASON_CHARACTERS = 4_096;
const MAX_RESPONSES = 128;
/** A message without its large files must fit into a request to AgentState. */
const MESSAGE_BYTES = 768 * 2 ** 10;

/** A request that the route refuses. The browser gets the message. */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** The approvals and results in the last step of an answer. Each has the id of its question, and a value for `runs.answer`. */
export interface Responses {
  readonly chatId: string;
  readonly answerId: unknown;
  /** The number of steps that the page shows. */
  readonly steps: number;
  readonly approvals: readonly {
    readonly id: string;
    readonly value: { readonly approved: boolean; readonly reason: string | undefined };
  }[];
  readonly results: readonly {
    readonly id: string;
    readonly toolCallId: string;
    readonly value: { readonly output: unknown } | { readonly errorText: string };
  }[];
}

export interface NewMessage {
  readonly chatId: string;
  readonly action: 'send' | 'edit' | 'regenerate';
  readonly message: UIMessage;
  readonly requestId: string | undefined;
}

export type Post = { readonly body: Fields } & (
  NewMessage | (Responses & { readonly action: 'approve' | 'result' })
);

export interface PostLimits {
  readonly api: string;
  readonly maxBodyBytes: number;
  readonly maxMessageBytes: number | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

const fieldsOf = (value: unknown): Fields => Object(value) as Fields;
const invalid = (message: string): Refusal => new Refusal(400, message);

export function checkedId(kind: string, id: unknown): string {
  if (typeof id === 'string' && ID.test(id)) return id;
  throw invalid(`The id of the ${kind} is invalid. Use 1 to 120 letters, digits or characters of _.:@-`);
}

export async function readPost(request: Request, limits: PostLimits): Promise<Post> {
  const {
    id,
    messages,
    messageId,
    agentstateRequestId,
    trigger = 'submit-message',
    ...body
  } = fieldsOf(await jsonOf(request, limits.maxBodyBytes));
  const chatId = checkedId('chat', id);
  if (!Array.isArray(messages) || messages.length === 0)
    throw invalid('The body has no messages. Send an array in "messages".');
  if (trigger !== 'submit-message' && trigger !== 'regenerate-message')
    throw invalid('The trigger is unknown. Use "submit-message" or "regenerate-message".');
  const isNamed = (one: unknown): boolean => messageId !== undefined && fieldsOf(one)['id'] === messageId;
  const named: unknown = trigger === 'submit-message' ? messages.findLast(isNamed) : undefined;
  const chosen = fieldsOf(named ?? messages.at(-1));
  if (chosen['role'] === 'assistant' && trigger === 'submit-message') {
    const responses = responsesOf(chatId, chosen);
    return { ...responses, body, action: responses.approvals.length > 0 ? 'approve' : 'result' };
  }
  const action = trigger === 'regenerate-message' ? 'regenerate' : named ? 'edit' : 'send';
  const message = userMessageOf(chosen, filesPathOf(limits.api, chatId));
  checkSize(message, limits.maxMessageBytes);
  const requestId = agentstateRequestId === undefined ? undefined : checkedId('request', agentstateRequestId);
  return { chatId, body, action, message, requestId };
}

async function jsonOf(request: Request, maxBytes: number): Promise<unknown> {
  // A form on another site can't set this type.
  if (!/^application\/json\s*(;|$)/i.test(request.headers.get('content-type') ?? ''))
    throw new Refusal(415, 'The body is not JSON. Set Content-Type to application/json.');
  const tooLarge = new Refusal(
    413,
    `The body exceeds ${maxBytes} bytes. Send smaller files, and only the last message.`,
  );
  if (Number(request.headers.get('content-length')) > maxBytes) throw tooLarge;
  const decoder = new TextDecoder();
  let [text, bytes] = ['', 0];
  try {
    // A cancellation would close the connection before the response.
    for await (const piece of request.body?.values({ preventCancel: true }) ?? []) {
      if ((bytes += piece.length) > maxBytes) throw tooLarge;
      text += decoder.decode(piece, { stream: true });
    }
    return JSON.parse(text);
  } catch (error) {
    throw error === tooLarge ? tooLarge : invalid('The body is not valid JSON.');
  }
}

function userMessageOf({ id, role, parts, metadata }: Fields, filesPath: string): UIMessage {
  if (role !== 'user') throw invalid('Only messages with the role "user" can be sent.');
  if (!Array.isArray(parts) || parts.length === 0) throw invalid('The message has no parts.');
  return {
    id: checkedId('message', id),
    role,
    parts: parts.map((part) => userPartOf(part, filesPath)),
    metadata,
  };
}

function checkSize(message: UIMessage, maxBytes: number | undefined): void {
  const files = message.parts.filter(isFilePart);
  if (files.length > MAX_FILES) throw new Refusal(413, `The message has more than ${MAX_FILES} files.`);
  const bytes = new TextEncoder().encode(checkedJson(message, 'metadata of the message')).length;
  const fileBytes = files.reduce((sum, { url }) => sum + (isLargeFile(url) ? url.length : 0), 0);
  if (maxBytes === undefined ? bytes - fileBytes > MESSAGE_BYTES : bytes > maxBytes)
    throw new Refusal(413, `The message exceeds ${maxBytes ?? MESSAGE_BYTES} bytes. Send a smaller one.`);
}

function checkedJson(value: unknown, kind: string): string {
  try {
    // A replacer needs more of the stack, as it does when the value is stored.
    return JSON.stringify(value, (_, one: unknown) => one);
  } catch {
    throw invalid(`The ${kind} is nested too deeply.`);
  }
}

/** Copies only the known fields. Others, such as `providerMetadata`, would reach the model's provider as options. */
function userPartOf(part: unknown, filesPath: string): UIMessage['parts'][number] {
  const { type, text, mediaType, url, filename } = fieldsOf(part);
  if (type === 'text' && typeof text === 'string') return { type, text };
  if (type !== 'file' || typeof mediaType !== 'string' || typeof url !== 'string')
    throw invalid('A part of the message is invalid. Send only parts of the types "text" and "file".');
  const isOwn = url.startsWith(filesPath) && isStoredFile(url);
  if (!isOwn && !(FILE_URL.test(url) && URL.canParse(url)))
    throw invalid('The URL of a file is invalid. Use a data: or https: URL.');
  return { type, mediaType, url, ...(typeof filename === 'string' && { filename }) };
}

function responsesOf(chatId: string, { id: answerId, parts }: Fields): Responses {
  const all = (Array.isArray(parts) ? parts : []).map(fieldsOf);
  const isStep = ({ type }: Fields): boolean => type === 'step-start';
  const last = all.slice(all.findLastIndex(isStep) + 1);
  const approved = last.filter(({ state }) => state === 'approval-responded');
  const calls = all.filter(({ toolCallId }) => typeof toolCallId === 'string');
  const returned = last.filter(
    ({ state, toolCallId }) =>
      typeof toolCallId === 'string' && (state === 'output-available' || state === 'output-error'),
  );
  const counts = [approved.length, returned.length];
  if (Math.max(...counts) === 0 || Math.max(...counts) > MAX_RESPONSES)
    throw invalid(
      `A message of the assistant can only be sent with 1 to ${MAX_RESPONSES} approvals or results.`,
    );
  const approvals = approved.map(({ approval }) => {
    const { id, approved, reason } = fieldsOf(approval);
    if (typeof id !== 'string' || typeof approved !== 'boolean')
      throw invalid('An approval is invalid. It needs a string in "id" and a boolean in "approved".');
    return { id, value: { approved, reason: shortened(reason) } };
  });
  const callIds = calls.map(({ toolCallId }) => toolCallId as string);
  const results = returned.map((part) => {
    const { state, toolCallId, output = null, errorText } = part;
    checkedJson(output, 'result of a tool');
    const value =
      state === 'output-available'
        ? { output }
        : { errorText: shortened(errorText) ?? 'The tool has failed.' };
    return { id: resultIdOf(callIds, calls.indexOf(part)), toolCallId: toolCallId as string, value };
  });
  return { chatId, answerId, steps: all.filter(isStep).length, approvals, results };
}

const shortened = (text: unknown): string | undefined =>
  typeof text === 'string' ? text.slice(0, MAX_REASON_CHARACTERS) : undefined;
