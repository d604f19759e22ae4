// Goal: the console derives the same ids from names as the LangGraph adapter, which are within the server's limit.
import { createHash } from 'node:crypto';
import { escaped } from './thread-objects';

it('keeps a short name readable', () => {
  expect(escaped("kettle's refund")).toBe('kettle%27s%20refund');
});

it.each(['w'.repeat(101), '水壶退款申请'.repeat(10)])('replaces the long name %s with its digest', (name) => {
  const digest = createHash('sha256').update(encodeURIComponent(name)).digest('base64url').slice(0, 22);
  expect(escaped(name)).toBe(`+${digest}`);
});
