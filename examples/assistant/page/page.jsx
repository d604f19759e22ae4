import { useStream } from '@langchain/react';
import { useState } from 'react';
import { createRoot } from 'react-dom/client';

const API_URL = 'http://127.0.0.1:2024';

function Chat() {
  // The address has the id of the thread, so a reload finds it again.
  const [threadId, setThreadId] = useState(location.hash.slice(1) || null);
  const onThreadId = (id) => {
    location.hash = id;
    setThreadId(id);
  };
  const stream = useStream({ apiUrl: API_URL, assistantId: 'assistant', threadId, onThreadId });
  const send = (form) => void stream.submit({ messages: [{ type: 'human', content: form.get('text') }] });
  const answer = (value) => stream.respond(value, { interruptId: stream.interrupt.id });
  const shown = stream.messages.filter((message) => message.type !== 'tool' && message.text);

  return (
    <>
      <ul aria-busy={stream.isLoading || stream.isThreadLoading}>
        {shown.map((message) => (
          <li key={message.id} className={message.type}>
            {message.text}
          </li>
        ))}
      </ul>
      {stream.interrupt && (
        <p>
          {stream.interrupt.value} <button onClick={() => answer(true)}>Yes</button>{' '}
          <button onClick={() => answer(false)}>No</button>
        </p>
      )}
      {stream.error && <p role="alert">{stream.error.message}</p>}
      <form action={send}>
        <input name="text" aria-label="Message" autoComplete="off" required />
      </form>
    </>
  );
}

createRoot(document.querySelector('main')).render(<Chat />);
