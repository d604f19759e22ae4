import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';

/**
 * Works on open tasks until the signal is aborted, and returns the number of finished ones. Any number of workers can
 * run in parallel, and each can be killed at any time: after five seconds, another one gets its task.
 */
export async function work(tasks, name, signal, pauseMs = 0) {
  let finished = 0;
  await tasks.work(
    async (task, { view }) => {
      // Writes through `view` are rejected once another worker has the task.
      await view.patch(task.id, { body: { worker: name } });
      const text = await readFile(task.body.file, 'utf8');
      await view.patch(task.id, { body: { progress: 0.5, lines: text.split('\n').length } });
      await delay(pauseMs * (0.5 + Math.random()));
      finished++;
      return { tags: { status: 'done' }, body: { progress: 1, ...summary(text) } };
    },
    {
      filter: { type: 'task', tags: { status: 'open' } },
      owner: name,
      ttlSeconds: 5,
      signal,
      onError: (error, task) => console.error(`${name}: ${task?.id ?? 'claim'}: ${error}`),
    },
  );
  return finished;
}

const STOP_WORDS = new Set(
  'the and that this with from what which for are not its one has was will can all but they who when than'.split(
    ' ',
  ),
);

/** Counts the words of a text, and returns the three most frequent ones as its topics. */
function summary(text) {
  const words = text.toLowerCase().match(/\p{L}{3,}/gu) ?? [];
  const counts = new Map();
  for (const word of words) if (!STOP_WORDS.has(word)) counts.set(word, (counts.get(word) ?? 0) + 1);
  const topics = [...counts].sort((a, b) => b[1] - a[1]).slice(0, 3);
  return { words: words.length, topics: topics.map(([word]) => word) };
}
