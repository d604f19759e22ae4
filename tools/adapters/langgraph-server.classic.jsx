// The page of the assistant, with the older hook of @langchain/langgraph-sdk.
import { useStream } from '@langchain/langgraph-sdk/react';
import { useState } from 'react';
import { createRoot } from 'react-dom/client';

const API_URL = 'http://127.0.0.1:2024';

function Chat() {
  const [threadId, setThreadId] = useState(location.hash.slice(1) || null);
  const onThreadId = (id) => {
    location.hash = id;
    setThreadId(id);
  };
  const options = { apiUrl: API_URL, assistantId: 'assistant', reconnectOnMount: true };
  // Without `onFinish`, version 1.0 does not read the thread after a run, and keeps showing the interrupt that it loaded.
  const stream = useStream({ ...options, threadId, onThreadId, onFinish: () => undefined });
  const send = (form) => void stream.submit({ messages: [{ type: 'human', content: form.get('text') }] });
  const shown = stream.messages.filter((message) => message.type !== 'tool' && message.content);

  return (
    <>
      <ul aria-busy={stream.isLoading}>
        {shown.map((message, index) => (
          <li key={index}>{message.content}</li>
        ))}
      </ul>
      {stream.interrupt && (
        <button onClick={() => stream.submit(null, { command: { resume: true } })}>Yes</button>
      )}
      <form action={send}>
        <input name="text" aria-label="Message" />
      </form>
    </>
  );
}

createRoot(document.querySelector('main')).render(<Chat />);
