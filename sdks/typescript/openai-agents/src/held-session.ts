// The session that the SDK gets in a run.
import { type AgentInputItem, MemorySession, type Session } from '@openai/agents-core';
import { commonLength } from './progress.js';
import { type AgentStateSession, decode, encode } from './session.js';

/** The last items of a session, and their replacement. */
export type Write = readonly [string, string];

/** Holds changes back until a checkpoint has them, because a repeated step would append its items again. */
export class HeldSession {
  private memory = new MemorySession();
  private loaded = '';
  private stored: AgentInputItem[] = [];
  private input: AgentInputItem[] = [];
  private readonly operations = new Map<string, Promise<void>>();

  constructor(private readonly session: AgentStateSession) {}

  /** Returns the copy for the SDK. That saves `input` only at its end, and never after it was resumed. */
  async load(input: string | AgentInputItem[]): Promise<Session> {
    this.stored = await this.session.getItems();
    this.input = typeof input === 'string' ? [{ type: 'message', role: 'user', content: input }] : input;
    this.memory = new MemorySession({
      sessionId: await this.session.getSessionId(),
      initialItems: this.stored,
    });
    this.loaded = encode(this.stored);
    const { memory } = this;
    // With a session that has transactions, the SDK refuses to resume a stored state after a tool has run.
    return {
      getSessionId: () => memory.getSessionId(),
      getItems: (limit) => memory.getItems(limit),
      addItems: (items) => memory.addItems(items),
      popItem: () => memory.popItem(),
      clearSession: () => memory.clearSession(),
    };
  }

  /** Returns the write that stores the copy, followed by those of the other items that it lacks. */
  async change(others: readonly AgentInputItem[] = []): Promise<Write> {
    const items = await this.memory.getItems();
    if (encode(items) === this.loaded) items.push(...this.input);
    const has = (key: unknown): boolean => items.some((one) => keyOf(one) === key);
    for (const item of others) {
      const isOrphan = item.type === 'function_call_result' && !has(`function_call/${item.callId}`);
      if (!isOrphan && !has(keyOf(item))) items.push(item);
    }
    const keep = commonLength(this.stored, decode(encode(items)));
    return [encode(this.stored.slice(keep)), encode(items.slice(keep))];
  }

  /** Ignores a repeated operation, also while it is under way. */
  apply(operationId: string, write: Write | undefined): Promise<void> {
    const done = this.operations.get(operationId) ?? this.replace(operationId, write);
    this.operations.set(operationId, done);
    return done;
  }

  private async replace(operationId: string, write: Write | undefined): Promise<void> {
    const [expectedSuffix = [], replacement = []] = write?.map(decode) ?? [];
    if (expectedSuffix.length + replacement.length === 0) return;
    const transaction = { type: 'replace_suffix', expectedSuffix, replacement } as const;
    await this.session.applyHistoryTransaction({ operationId, transaction });
    this.stored = [...this.stored.slice(0, this.stored.length - expectedSuffix.length), ...replacement];
  }
}

const keyOf = (item: AgentInputItem): unknown =>
  'callId' in item ? `${item.type}/${item.callId}` : (item.id ?? item);
