import { useState } from 'react';
import {
  type Client,
  parseJson,
  type PutObject,
  type StoredObject,
  stringifyJson,
  type WriteOptions,
} from '#client';
import { navigate, useRoute } from '../shell/route';
import { isRecord } from '../values/json';
import { contentOf, ObjectDiff } from '../values/object-diff';
import { WriteDialog } from '../widgets/dialogs';

/** Indentation can make a deeply nested value 250 times as long. */
const INDENTED_CHARACTERS = 200_000;

interface Props {
  /** The version that the user saw when the dialog opened; `null` if there was none. */
  readonly current: StoredObject | null;
  readonly onClose: () => void;
}

const unchanged = (current: StoredObject | null): WriteOptions =>
  current ? { ifMatch: current.commit_seq } : { ifNoneMatch: '*' };

export function EditDialog({ current, onClose }: Props) {
  const { ns } = useRoute();
  const [id, setId] = useState(current?.id ?? '');
  const [text, setText] = useState(() =>
    textOf(current ? contentOf(current) : { type: 'object', tags: {}, body: {} }),
  );
  const write = async (client: Client) => {
    const stored = await client.put(ns, { ...parseContent(text), id: id || undefined }, unchanged(current));
    navigate({ id: stored.id });
  };
  return (
    <WriteDialog title={current ? `Edit ${id}` : 'New object'} verb="Save" write={write} onClose={onClose}>
      {!current && (
        <label>
          Id
          <input placeholder="Generated if empty" onChange={(event) => setId(event.target.value)} />
        </label>
      )}
      <textarea
        aria-label="JSON"
        rows={14}
        spellCheck={false}
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
      <small>
        {current
          ? `Saved only if #${current.commit_seq} is still the current version.`
          : 'Saved only if no object has this id.'}
      </small>
    </WriteDialog>
  );
}

function textOf(content: PutObject): string {
  const compact = stringifyJson(content);
  if (compact.length > INDENTED_CHARACTERS) return compact;
  const indented = stringifyJson(content, 2);
  return indented.length > INDENTED_CHARACTERS ? compact : indented;
}

function parseContent(text: string): PutObject {
  const content = parseJson(text.trim(), true);
  if (!isRecord(content)) throw new Error('Enter a JSON object with the fields type, tags and body.');
  return content;
}

export function DeleteDialog({ current, onClose }: Props & { current: StoredObject }) {
  const { ns } = useRoute();
  const write = (client: Client) => client.delete(ns, current.id, unchanged(current));
  return (
    <WriteDialog title={`Delete ${current.id}`} verb="Delete" isDestructive write={write} onClose={onClose}>
      <p>You can restore the object as long as its history is retained.</p>
    </WriteDialog>
  );
}

export function RestoreDialog({ current, version, onClose }: Props & { version: StoredObject }) {
  const { ns } = useRoute();
  const write = (client: Client) =>
    client.put(ns, { id: version.id, ...contentOf(version) }, unchanged(current));
  return (
    <WriteDialog
      title={`Restore version #${version.commit_seq}`}
      verb="Restore"
      write={write}
      onClose={onClose}
    >
      <p>This writes a new version with the following changes. The history stays.</p>
      <ObjectDiff before={current} after={{ ...version, attempts: current?.attempts }} />
    </WriteDialog>
  );
}
