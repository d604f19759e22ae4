// The buttons that kill a process. A real application has no such panel.
import { useState } from 'react';

/** @param {{ chatId: string }} props */
export function DemoPanel({ chatId }) {
  const [result, setResult] = useState('');
  /** @param {'worker' | 'web-server'} victim */
  const kill = (victim) =>
    fetch(`/demo/${chatId}/${victim}`, { method: 'DELETE' })
      .then((response) => response.text())
      .then(setResult, () => setResult('The web server is restarting.'));
  return (
    <aside>
      <h2>Try to break it</h2>
      <p>During an answer, kill a process, reload the page, or send another message.</p>
      <button className="danger" onClick={() => kill('worker')}>
        Kill the worker
      </button>
      <button className="danger" onClick={() => kill('web-server')}>
        Kill the web server
      </button>
      <p role="status">{result}</p>
      <nav>
        <a href={location.href} target="_blank">
          Open a second tab
        </a>
        <a href="/console" target="_blank">
          Approve in the console
        </a>
      </nav>
    </aside>
  );
}
