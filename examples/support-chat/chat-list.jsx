// The customer's chats. On a phone, the button in the header opens them.
import { useEffect, useState } from 'react';

/** @param {{ transport: import('@agentstate/ai-sdk/browser').AgentStateTransport, currentId: string, version: string }} props */
export function ChatList({ transport, currentId, version }) {
  const [search, setSearch] = useState('');
  const [{ chats, cursor }, setList] = useState({ chats: [] });
  const [deletions, setDeletions] = useState(0);
  useEffect(() => {
    let isLatest = true;
    // During an outage, the list stays as it is.
    transport.list({ search }).then((list) => isLatest && setList(list), console.warn);
    return () => (isLatest = false);
  }, [transport, search, version, deletions]);
  const showMore = async () => {
    const next = await transport.list({ search, cursor });
    setList({ ...next, chats: [...chats, ...next.chats] });
  };
  /** @param {string} id */
  const remove = (id) => transport.delete(id).then(() => setDeletions((count) => count + 1));
  return (
    <nav id="chats" popover="auto" aria-label="Chats">
      <input
        type="search"
        aria-label="Search chats"
        placeholder="Search chats"
        onChange={({ target }) => setSearch(target.value)}
      />
      {chats.map(({ id, title = 'Photo', preview }) => (
        <div key={id}>
          <a href={`/?chat=${id}`} aria-current={id === currentId}>
            <b>{title}</b>
            <small>{preview}</small>
          </a>
          <button aria-label={`Delete ${title}`} onClick={() => remove(id)}>
            ×
          </button>
        </div>
      ))}
      {chats.length === 0 && <small>{search ? 'No chat has these words.' : 'Your chats appear here.'}</small>}
      {cursor && <button onClick={showMore}>More</button>}
    </nav>
  );
}
