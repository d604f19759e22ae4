// The chat. Only `transport` is from AgentState; the rest is the AI SDK's `useChat`.
import { AgentStateTransport } from '@agentstate/ai-sdk/browser';
import { Chat, useChat } from '@ai-sdk/react';
import { createRoot } from 'react-dom/client';
import { ChatList } from './chat-list.jsx';
import { DemoPanel } from './demo-panel.jsx';
import { Message } from './message.jsx';
import './page.css';

const SUGGESTIONS = ['My kettle leaks. Can I get a refund?', 'How do I descale my kettle?'];

const id = new URLSearchParams(location.search).get('chat');
const transport = new AgentStateTransport();
const chat = new Chat({ id, transport, sendAutomaticallyWhen: transport.hasResponses });
transport.follow(chat);

function Support() {
  const { messages, status, error, sendMessage, regenerate, addToolApprovalResponse } = useChat({ chat });
  const last = messages.at(-1);
  const isBusy = status === 'submitted' || status === 'streaming' || last?.parts.length === 0;
  /** @param {import('react').ChangeEvent<HTMLInputElement>} event */
  const sendPhoto = ({ target }) => {
    if (target.files.length > 0) void sendMessage({ files: target.files }).then(() => (target.value = ''));
  };
  return (
    <>
      <ChatList transport={transport} currentId={id} version={`${messages.length} ${status}`} />
      <main>
        <header>
          <button popoverTarget="chats">Chats</button>
          <h1>Kettle &amp; Co.</h1>
          <a href="/">New chat</a>
        </header>
        <div className="scroller" tabIndex={0} role="log" aria-label="Messages" aria-busy={isBusy}>
          <div className="messages">
            {messages.map((message) => (
              <Message key={message.id} message={message} onApproval={addToolApprovalResponse} />
            ))}
            {!last && <h2>How can we help?</h2>}
            {!last &&
              SUGGESTIONS.map((text) => (
                <button key={text} className="suggestion" onClick={() => sendMessage({ text })}>
                  {text}
                </button>
              ))}
            {error instanceof TypeError && <p role="alert">The connection is lost. Reconnecting…</p>}
            {error && !(error instanceof TypeError) && (
              <p role="alert">
                {error.message} <button onClick={() => regenerate()}>Retry</button>
              </p>
            )}
          </div>
        </div>
        <form action={(form) => void sendMessage({ text: form.get('text') })}>
          <label className="photo">
            Photo
            <input type="file" accept="image/*" onChange={sendPhoto} />
          </label>
          <input name="text" aria-label="Message" placeholder="Write a message" autoComplete="off" required />
          {isBusy && (
            <button type="button" onClick={() => transport.stop(id)}>
              Stop
            </button>
          )}
          <button className="primary">Send</button>
        </form>
      </main>
    </>
  );
}

createRoot(document.getElementById('app')).render(
  <>
    <Support />
    <DemoPanel chatId={id} />
  </>,
);
