// The files of a chat are attachments of its session log, named by their digests; see sdks/session-log/FORMAT.md.
import type { SessionLog } from '@agentstate/client/session-log';
import { type FileUIPart, isToolUIPart, type UIMessage } from 'ai';
import { type Content, rangeResponse } from './ranges.js';

/** A shorter file stays in its message. */
const FILE_CHARACTERS = 4_096;
/** A shorter base64 string in a result can be a provider's signature. */
const BASE64_CHARACTERS = 65_536;
/** A value must fit into a request of 1 MiB. */
const VALUE_BYTES = 900_000;
export const MAX_FILES = 64;

/** A browser's recording has parameters with commas or spaces, such as `video/webm;codecs=vp8,opus`. */
const DATA_URL = /^data:([\w.+/=-]{0,200})(;[ -~]{0,200}?)??;base64,/;
const FILE_URL = /\/files\/([0-9a-f]{64})\?(type=[\w.%-]{0,600})$/;
const REFERENCE = /agentstate-(base64|json):([0-9a-f]{64})$/;
/** Browsers run no script in these. */
const SHOWN_TYPE = /^(image\/(png|jpeg|gif|webp|avif)|(audio|video)\/[a-z\d-]+)$/;

type Transact = <Result>(work: (log: SessionLog) => Promise<Result>) => Promise<Result>;
type Part = UIMessage['parts'][number];

export const filesPathOf = (api: string, chatId: string): string =>
  `${api.replace(/\/$/, '')}/${encodeURIComponent(chatId)}/files/`;

export const isStoredFile = (url: string): boolean => url.startsWith('/') && FILE_URL.test(url);

export const isLargeFile = (url: string): boolean =>
  base64In(url, FILE_CHARACTERS)?.[0].startsWith('data:') === true;

export const isFilePart = (part: { readonly type: string }): part is FileUIPart =>
  part.type === 'file' || part.type === 'reasoning-file';

/** The text that a model gets instead of a file. */
export const noteOf = ({ filename, mediaType }: FileUIPart): Part => ({
  type: 'text',
  text: `[Attachment: ${filename ?? mediaType}]`,
});

/** The stored form of a message. A worker of 0.2 would fail on the URL of a stored file, so it finds a text there. */
export const packed = (message: UIMessage): UIMessage => ({
  ...message,
  parts: message.parts.map((part) =>
    isFilePart(part) && isStoredFile(part.url) ? { ...noteOf(part), file: part } : part,
  ),
});

export const unpacked = (message: UIMessage): UIMessage => ({
  ...message,
  parts: message.parts.map((part) => (part as { file?: Part }).file ?? part),
});

export class Files {
  private readonly texts = new Map<string, string>();
  private readonly writes = new Map<string, Promise<void>>();

  constructor(private readonly transact: Transact) {}

  /** Stores a text, and returns its digest. */
  async put(text: string): Promise<string> {
    const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(text));
    const digest = Buffer.from(hash).toString('hex');
    // The recorder and the output can store one file at the same time.
    if (!this.writes.has(digest))
      this.writes.set(
        digest,
        this.transact((log) => log.attach(digest, text)),
      );
    await this.writes.get(digest);
    this.texts.set(digest, text);
    return digest;
  }

  async get(digest: string): Promise<string | undefined> {
    const text = this.texts.get(digest) ?? (await this.transact((log) => log.attachment(digest)));
    if (text !== undefined) this.texts.set(digest, text);
    return text;
  }

  /**
   * Stores the content of a large `data:` URL, and returns its URL below `path`. The AI SDK and browsers end the type at its
   * first comma, so no URL keeps such parameters.
   */
  async storedUrlOf(url: string, path: string): Promise<string> {
    const [start = '', type = '', parameters = ''] = DATA_URL.exec(url) ?? [];
    if (!isLargeFile(url))
      return parameters.includes(',') ? `data:${type};base64,${url.slice(start.length)}` : url;
    return `${path}${await this.put(url.slice(start.length))}?${new URLSearchParams({ type }).toString()}`;
  }

  /** Reverses `storedUrlOf`. Returns `undefined` if the chat lacks the file. */
  async dataUrlOf(url: string): Promise<string | undefined> {
    if (!isStoredFile(url)) return url;
    const [, digest = '', query] = FILE_URL.exec(url) ?? [];
    const base64 = await this.get(digest);
    return base64 && `data:${new URLSearchParams(query).get('type')};base64,${base64}`;
  }

  /** Replaces the files in a JSON value by references. If the rest is too large, one reference replaces the value. */
  async shrink(value: unknown, maxBytes: number = VALUE_BYTES): Promise<unknown> {
    const files = new Set<string>();
    let hasReference = false;
    const rest = JSON.stringify(value ?? null, (_, one: unknown) => {
      if (typeof one !== 'string') return one;
      hasReference ||= referenceIn(one) !== null;
      return base64In(one, BASE64_CHARACTERS) && files.add(one) ? '' : one;
    });
    // `expand` would change a string that only looks like a reference.
    if (hasReference || files.size > MAX_FILES || Buffer.byteLength(JSON.stringify(rest)) > maxBytes)
      return `agentstate-json:${await this.put(JSON.stringify(value))}`;
    if (files.size === 0) return value;
    return mapStrings(JSON.parse(JSON.stringify(value)), async (text) => {
      const [start, base64] = base64In(text, BASE64_CHARACTERS) ?? [];
      return base64 === undefined ? text : `${start}agentstate-base64:${await this.put(base64)}`;
    });
  }

  /** Reverses `shrink`. */
  expand(value: unknown): Promise<unknown> {
    return mapStrings(value, async (text) => {
      const [reference = '', kind, digest] = referenceIn(text) ?? [];
      const content = digest && (await this.get(digest));
      if (!content) return text;
      return kind === 'json' ? (JSON.parse(content) as unknown) : text.slice(0, -reference.length) + content;
    });
  }

  /** Returns a stored message as a page shows it. */
  async shown(message: UIMessage): Promise<UIMessage> {
    const parts: Part[] = [];
    for (const part of unpacked(message).parts) {
      const hasOutput = isToolUIPart(part) && part.state === 'output-available';
      parts.push(hasOutput ? { ...part, output: await this.expand(part.output) } : part);
    }
    return { ...message, parts };
  }

  /** The sender of a file chooses its type and content, so the response must not act as a page or a script of this origin. */
  async respond(request: Request, digest: string, storedType: string): Promise<Response | undefined> {
    const content = await this.contentOf(digest);
    if (!content) return undefined;
    // The URLs that 0.3 has stored can have parameters.
    const [type = ''] = storedType.split(';');
    const isShown = SHOWN_TYPE.test(type);
    const headers = {
      'content-type': isShown || type === 'application/pdf' ? type : 'application/octet-stream',
      'content-disposition': isShown ? 'inline' : 'attachment',
      'content-security-policy': "default-src 'none'; media-src 'self'; sandbox",
      'x-content-type-options': 'nosniff',
      'cache-control': 'private, max-age=3600',
    };
    return rangeResponse(request, content, headers);
  }

  /** Four characters of base64 are three bytes, and the last ones can be padding. */
  private async contentOf(digest: string): Promise<Content | undefined> {
    const tail = await this.transact((log) => log.attachmentSlice(digest, -2));
    if (!tail) return undefined;
    const padding = tail.text.length - tail.text.replace(/=+$/, '').length;
    const read = async (start: number, end: number): Promise<Uint8Array> => {
      const firstGroup = Math.floor(start / 3);
      const endGroup = Math.ceil(end / 3);
      const slice = await this.transact((log) => log.attachmentSlice(digest, 4 * firstGroup, 4 * endGroup));
      if (!slice) throw new Error('the file was deleted while it was sent');
      return Buffer.from(slice.text, 'base64').subarray(start - 3 * firstGroup, end - 3 * firstGroup);
    };
    return { size: Math.floor(((tail.length - padding) * 3) / 4), read };
  }
}

const referenceIn = (text: string): RegExpExecArray | null => REFERENCE.exec(text.slice(-100));

/** Splits a long base64 string, or a `data:` URL with one. */
function base64In(text: string, minCharacters: number): [start: string, base64: string] | undefined {
  if (text.length < minCharacters) return undefined;
  const start = DATA_URL.exec(text)?.[0] ?? '';
  const base64 = text.slice(start.length);
  return /[^A-Za-z\d+/=]/.test(base64) ? undefined : [start, base64];
}

async function mapStrings(value: unknown, change: (text: string) => Promise<unknown>): Promise<unknown> {
  if (typeof value === 'string') return change(value);
  if (typeof value !== 'object' || value === null) return value;
  const entries: [string, unknown][] = [];
  for (const [key, one] of Object.entries(value)) entries.push([key, await mapStrings(one, change)]);
  return Array.isArray(value) ? entries.map(([, one]) => one) : Object.fromEntries(entries);
}
