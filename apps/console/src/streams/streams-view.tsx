import { BroadcastIcon } from '@primer/octicons-react';
import { useEffect, useRef, useState } from 'react';
import { useInterval, useIsVisible } from '../api/changes';
import { listing, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { useRoute } from '../shell/route';
import { size } from '../values/format';
import { preview } from '../values/json';
import { FilterBox, ItemLink, Pager, Panel, usePaging } from '../widgets/controls';
import { Command, Empty, Problem, ReadState } from '../widgets/notices';

const SHOWN_CHARACTERS = 20_000;
/** Offsets are opaque, so the end of a stream can't be read alone. Of larger streams, only new data is shown. */
const READ_BYTES = 2_000_000;
const DRAW_MS = 80;

interface ListedStream {
  readonly id: string;
  readonly content_type: string;
  readonly bytes: number;
  readonly closed: boolean;
}

function useStreams(prefix: string | undefined, limit: number, cursor?: string) {
  const { ns } = useRoute();
  return useRead(
    ['streams', ns, prefix, limit, cursor],
    (client) => listing<ListedStream>(client, ns, 'streams', { prefix, limit, cursor }),
    { everyMs: 1_000 },
  );
}

export function StreamsView() {
  const { ns, q } = useRoute();
  const paging = usePaging(q);
  const read = useStreams(q, 50, paging.cursor);
  const { items = [], nextCursor } = read.data ?? {};
  const url = `${location.origin}/v1/${encodeURIComponent(ns)}/streams/reply-1`;
  return (
    <>
      <div className="row">
        <FilterBox placeholder="Beginning of an id" />
      </div>
      <ReadState read={read} />
      <div className="card sheet">
        {items.length > 0 && (
          <div className="scroll">
            <table>
              <thead>
                <tr>
                  <th>Stream</th>
                  <th>State</th>
                  <th className="wide-only">Content type</th>
                  <th className="number">Size</th>
                </tr>
              </thead>
              <tbody>
                {items.map((stream) => (
                  <tr key={stream.id}>
                    <td>
                      <ItemLink id={stream.id} />
                    </td>
                    <td>
                      <State stream={stream} />
                    </td>
                    <td className="muted wide-only">{stream.content_type}</td>
                    <td className="number">{size(stream.bytes)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
        {read.isSuccess && items.length === 0 && (
          <Empty icon={BroadcastIcon} title={q ? 'No stream matches' : 'No streams yet'}>
            <p>A stream carries the tokens of a model, a log or a file. Create one:</p>
            <Command text={`curl -X PUT ${url} -H 'content-type: text/plain' -d Hello`} />
          </Empty>
        )}
        <Pager paging={paging} next={nextCursor} />
      </div>
    </>
  );
}

function State({ stream: { closed } }: { stream: ListedStream }) {
  return <span className={closed ? 'badge' : 'badge dot good'}>{closed ? 'Closed' : 'Open'}</span>;
}

export function StreamPanel({ id }: { id: string }) {
  const read = useStreams(id, 1);
  const stream = read.data?.items.find((one) => one.id === id);
  const isVisible = useIsVisible();
  return (
    <Panel title={id} actions={stream && <State stream={stream} />}>
      <ReadState read={read} />
      {read.isSuccess && !stream && <p className="notice warn">This stream does not exist.</p>}
      {stream && isVisible && <Content stream={stream} />}
    </Panel>
  );
}

function Content({ stream: { id, bytes, closed, content_type: type } }: { stream: ListedStream }) {
  const { ns } = useRoute();
  const { client, may } = useSession();
  const live = may('WATCH', ns);
  const [from] = useState(bytes > READ_BYTES ? 'now' : undefined);
  const received = useRef('');
  const [text, setText] = useState('');
  const [error, setError] = useState<Error>();
  useEffect(() => {
    const stop = new AbortController();
    const isJson = /^application\/json\b/i.test(type);
    const follow = async () => {
      received.current = '';
      for await (const chunk of client.stream(ns, id, { signal: stop.signal }).read({ from, live }))
        received.current += isJson ? `${preview(chunk, 500)}\n` : textOf(chunk as string | Uint8Array);
    };
    follow().catch((failure: Error) => stop.signal.aborted || setError(failure));
    return () => stop.abort();
  }, [client, ns, id, type, from, live]);
  useInterval(() => setText((received.current = received.current.slice(-SHOWN_CHARACTERS))), DRAW_MS);
  return (
    <>
      <Problem error={error} />
      {from && <small>This stream has {size(bytes)}, so only new data is shown.</small>}
      {!live && <small>New data needs a token with WATCH.</small>}
      {text.length === SHOWN_CHARACTERS && <small>Only the end of the stream is shown.</small>}
      <div className="tokens" role="log" aria-label="Content" tabIndex={0}>
        <pre className={live && !closed ? 'open' : undefined}>{text}</pre>
      </div>
    </>
  );
}

function textOf(chunk: string | Uint8Array): string {
  if (typeof chunk === 'string') return chunk;
  return Array.from(
    chunk.subarray(-SHOWN_CHARACTERS),
    (byte) => `${byte.toString(16).padStart(2, '0')} `,
  ).join('');
}
