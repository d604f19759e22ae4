import { CopyQueue } from './copy-queue';

it('runs one copy of a client at a time, limits the waiting ones, and lets other clients pass', async () => {
  const queue = new CopyQueue();
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  let started = 0;
  const failing = async (): Promise<void> => {
    started++;
    await released;
    throw new Error('failed');
  };
  const copies = Array.from({ length: 64 }, () => queue.run('busy', failing));
  await expect(queue.run('busy', failing)).rejects.toMatchObject({ code: 'rate_limited' });
  expect(await queue.run('other', () => Promise.resolve(started))).toBe(1);
  for (let client = 1; client < 16; client++) copies.push(queue.run(`${client}`, failing));
  await expect(queue.run('other', failing)).rejects.toMatchObject({ code: 'overloaded' });
  release();
  await Promise.allSettled(copies);
  expect(await queue.run('busy', () => Promise.resolve(started))).toBe(copies.length);
});
