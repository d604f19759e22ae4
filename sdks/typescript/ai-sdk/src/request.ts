// Reads the body of a POST. Of all messages that the browser sends, only a user's message or the approvals are used.
import type { UIMessage } from 'ai';

/** With the chat's id, that of a message is part of the id of a run, which has up to 256 bytes. */
const ID = /^[\w.:@-]{1,120}$/;
const FILE_URL = /^(data:[^,]*,|https:\/\/)/;
const MAX_REASON_CHARACTERS = 4_096;
const MAX_APPROVALS = 128;

/** A request that the route refuses. The browser gets the message. */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export interface Approval {
  readonly id: string;
  readonly approved: boolean;
  readonly reason: string | undefined;
}

export type Post = { readonly chatId: string } & (
  | { readonly action: 'send' | 'edit' | 'regenerate'; readonly message: UIMessage }
  | { readonly action: 'approve'; readonly answerId: unknown; readonly approvals: readonly Approval[] }
);

type Fields = Readonly<Record<string, unknown>>;

const fieldsOf = (value: unknown): Fields => Object(value) as Fields;
const invalid = (message: string): Refusal => new Refusal(400, message);

export function checkedId(kind: string, id: unknown): string {
  if (typeof id === 'string' && ID.test(id)) return id;
  throw invalid(`The id of the ${kind} is invalid. Use 1 to 120 letters, digits or characters of _.:@-`);
}

export async function readPost(
  request: Request,
  maxBodyBytes: number,
  maxMessageBytes: number,
): Promise<Post> {
  const {
    id,
    messages,
    messageId,
    trigger = 'submit-message',
  } = fieldsOf(await jsonOf(request, maxBodyBytes));
  const chatId = checkedId('chat', id);
  if (!Array.isArray(messages) || messages.length === 0)
    throw invalid('The body has no messages. Send an array in "messages".');
  if (trigger !== 'submit-message' && trigger !== 'regenerate-message')
    throw invalid('The trigger is unknown. Use "submit-message" or "regenerate-message".');
  const isNamed = (one: unknown): boolean => messageId !== undefined && fieldsOf(one)['id'] === messageId;
  const named: unknown = trigger === 'submit-message' ? messages.findLast(isNamed) : undefined;
  const chosen = fieldsOf(named ?? messages.at(-1));
  if (chosen['role'] === 'assistant' && trigger === 'submit-message')
    return { chatId, action: 'approve', answerId: chosen['id'], approvals: approvalsOf(chosen) };
  const action = trigger === 'regenerate-message' ? 'regenerate' : named ? 'edit' : 'send';
  return { chatId, action, message: userMessageOf(chosen, maxMessageBytes) };
}

async function jsonOf(request: Request, maxBytes: number): Promise<unknown> {
  // A form on another site can't set this type.
  if (!/^application\/json\s*(;|$)/i.test(request.headers.get('content-type') ?? ''))
    throw new Refusal(415, 'The body is not JSON. Set Content-Type to application/json.');
  const tooLarge = new Refusal(413, `The body exceeds ${maxBytes} bytes. Send only the last message.`);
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

function userMessageOf({ id, role, parts, metadata }: Fields, maxBytes: number): UIMessage {
  if (role !== 'user') throw invalid('Only messages with the role "user" can be sent.');
  if (!Array.isArray(parts) || parts.length === 0) throw invalid('The message has no parts.');
  const message: UIMessage = { id: checkedId('message', id), role, parts: parts.map(userPartOf), metadata };
  let json: string;
  try {
    json = JSON.stringify(message);
  } catch {
    throw invalid('The metadata of the message is nested too deeply.');
  }
  if (new TextEncoder().encode(json).length > maxBytes)
    throw new Refusal(413, `The message exceeds ${maxBytes} bytes. Upload large files, and send their URLs.`);
  return message;
}

/** Copies only the known fields. Others, such as `providerMetadata`, would reach the model's provider as options. */
function userPartOf(part: unknown): UIMessage['parts'][number] {
  const { type, text, mediaType, url, filename } = fieldsOf(part);
  if (type === 'text' && typeof text === 'string') return { type, text };
  if (type !== 'file' || typeof mediaType !== 'string' || typeof url !== 'string')
    throw invalid('A part of the message is invalid. Send only parts of the types "text" and "file".');
  if (!FILE_URL.test(url) || !URL.canParse(url))
    throw invalid('The URL of a file is invalid. Use a data: or https: URL.');
  return { type, mediaType, url, ...(typeof filename === 'string' && { filename }) };
}

function approvalsOf({ parts }: Fields): Approval[] {
  const approvals = (Array.isArray(parts) ? parts : [])
    .map(fieldsOf)
    .filter(({ state }) => state === 'approval-responded')
    .map(({ approval }): Approval => {
      const { id, approved, reason } = fieldsOf(approval);
      if (typeof id !== 'string' || typeof approved !== 'boolean')
        throw invalid('An approval is invalid. It needs a string in "id" and a boolean in "approved".');
      return {
        id,
        approved,
        reason: typeof reason === 'string' ? reason.slice(0, MAX_REASON_CHARACTERS) : undefined,
      };
    });
  if (approvals.length > 0 && approvals.length <= MAX_APPROVALS) return approvals;
  throw invalid(`A message of the assistant can only be sent with 1 to ${MAX_APPROVALS} approvals.`);
}
