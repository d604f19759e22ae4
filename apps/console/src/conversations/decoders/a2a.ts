// The records of an A2A task. See sdks/python/a2a/FORMAT.md.
import { isRecord } from '../../values/json';
import { at, listAt, textAt } from '../fields';
import type { DecodeItems, Message, Part } from '../transcript';

interface Task {
  status: unknown;
  readonly history: unknown[];
  /** By their ids. */
  readonly artifacts: Map<unknown, { readonly name: string | undefined; readonly parts: unknown[] }>;
  readonly metadata: Map<string, unknown>;
}

export const decode: DecodeItems = (records) => {
  const { status, history, artifacts, metadata } = records.reduce(applied, taskOf(undefined));
  const state = textAt(status, 'state')?.replace('TASK_STATE_', '').toLowerCase() ?? 'unspecified';
  const last = at(status, 'message') === undefined ? [] : [messageOf(at(status, 'message'))];
  const reason = last.flatMap(({ parts }) =>
    parts.flatMap((part) => (part.kind === 'text' ? part.text : [])),
  );
  return {
    messages: [
      ...history.map(messageOf),
      ...[...artifacts.values()].map(({ name, parts }): Message => ({
        role: 'assistant',
        name: name ?? 'artifact',
        parts: partsOf(parts),
      })),
      ...last,
    ],
    questions: state.endsWith('_required') ? [{ value: reason.join('\n') || state }] : [],
    ...(['failed', 'rejected'].includes(state) && { error: reason.join('\n') || state }),
    state: { state, ...(metadata.size > 0 && { metadata: Object.fromEntries(metadata) }) },
  };
};

function applied(task: Task, record: unknown): Task {
  const whole = at(record, 'snapshot') ?? at(record, 'event', 'task');
  if (whole !== undefined) return taskOf(whole);
  const [status, artifact] = ['statusUpdate', 'artifactUpdate'].map((kind) => at(record, 'event', kind));
  if (status !== undefined) {
    if (at(task.status, 'message') !== undefined) task.history.push(at(task.status, 'message'));
    updateStatus(task, status);
  } else if (artifact !== undefined)
    addArtifact(task, at(artifact, 'artifact'), at(artifact, 'append') === true);
  return task;
}

function taskOf(stored: unknown): Task {
  const history = [...listAt(stored, 'history')];
  const task: Task = { status: undefined, history, artifacts: new Map(), metadata: new Map() };
  updateStatus(task, stored);
  for (const artifact of listAt(stored, 'artifacts')) addArtifact(task, artifact, true);
  return task;
}

function updateStatus(task: Task, source: unknown): void {
  task.status = at(source, 'status');
  const metadata = at(source, 'metadata');
  if (isRecord(metadata)) for (const [key, value] of Object.entries(metadata)) task.metadata.set(key, value);
}

function addArtifact({ artifacts }: Task, artifact: unknown, isAppended: boolean): void {
  const id = textAt(artifact, 'artifactId');
  const target = (isAppended ? artifacts.get(id) : undefined) ?? {
    name: textAt(artifact, 'name'),
    parts: [],
  };
  for (const part of listAt(artifact, 'parts')) target.parts.push(part);
  artifacts.set(id, target);
}

function messageOf(message: unknown): Message {
  return {
    role: at(message, 'role') === 'ROLE_USER' ? 'user' : 'assistant',
    parts: partsOf(listAt(message, 'parts')),
  };
}

/** Joins neighbouring texts, because a streamed artifact has a part for each chunk. */
function partsOf(stored: readonly unknown[]): Part[] {
  const parts: Part[] = [];
  for (const part of stored) {
    const [text, previous] = [textAt(part, 'text'), parts.at(-1)];
    if (text === undefined) parts.push(attachmentOf(part));
    else if (previous?.kind === 'text')
      parts[parts.length - 1] = { kind: 'text', text: previous.text + text };
    else parts.push({ kind: 'text', text });
  }
  return parts;
}

function attachmentOf(part: unknown): Part {
  if (at(part, 'data') !== undefined) return { kind: 'data', label: 'data', value: at(part, 'data') };
  return {
    kind: 'file',
    label: textAt(part, 'filename') ?? textAt(part, 'url') ?? textAt(part, 'mediaType') ?? 'file',
  };
}
