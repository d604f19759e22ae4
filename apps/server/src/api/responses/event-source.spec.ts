import { StateError } from '#contracts';
import { reconnectFrame } from './event-source';

// Goal: an EventSource gets no status that stops it permanently, unless a retry can't succeed.

const SDK = { accept: 'text/event-stream', 'last-event-id': '7' };
const BROWSER = { ...SDK, 'cache-control': 'no-cache' };
const UNHEALTHY = new StateError('not_ready', 'unhealthy');

test('an EventSource reconnects with its position', () => {
  expect(reconnectFrame(UNHEALTHY, 'GET', BROWSER)).toBe('id: 7\nretry: 1000\n\n');
  expect(reconnectFrame(UNHEALTHY, 'GET', { ...BROWSER, 'last-event-id': undefined })).toBe(
    'retry: 1000\n\n',
  );
});

test('other clients and permanent errors get the status', () => {
  expect(reconnectFrame(UNHEALTHY, 'GET', SDK)).toBeUndefined();
  expect(reconnectFrame(new StateError('compacted', 'too old'), 'GET', BROWSER)).toBeUndefined();
});
