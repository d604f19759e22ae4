import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ERROR_CODES, StateError } from '#contracts';
import { STATUS_TABLE } from '../src/http/errors';
import { type TestServer, startTestServer } from './test-server';

describe('docs/reference/errors.md', () => {
  it('lists every code once, with its status', () => {
    const text = readFileSync(join(__dirname, '../../../docs/reference/errors.md'), 'utf8');
    const rows = [...text.matchAll(/^\|\s*(\d{3})\s*\|\s*`([a-z_]+)`\s*\|/gm)].map(([, status, code]) => [
      code,
      Number(status),
    ]);
    const expected = ERROR_CODES.map((code) => [code, STATUS_TABLE[code].status]);
    expect(rows.sort()).toEqual(expected.sort());
  });
});

describe('an error response', () => {
  let test: TestServer;
  beforeAll(async () => {
    test = await startTestServer();
  });

  it.each(ERROR_CODES)('for %s has the documented status, code and fields', async (code) => {
    jest
      .spyOn(test.engine, 'write')
      .mockRejectedValueOnce(new StateError(code, 'some detail', { current_commit_seq: 3 }));
    const response = await test.send('PUT', '/v1/a/objects/x', { json: {} });
    const { status } = STATUS_TABLE[code];
    expect(response.status).toBe(status);
    expect(response.headers['content-type']).toMatch(/^application\/problem\+json/);
    expect(response.json()).toEqual({
      type: `urn:agentstate:error:${code}`,
      title: STATUS_TABLE[code].title,
      status,
      detail: 'some detail',
      code,
      request_id: response.headers['x-request-id'],
      current_commit_seq: 3,
    });
    expect(response.headers['retry-after']).toBe(status === 429 || status === 503 ? '1' : undefined);
  });

  it('omits fields that are only for other nodes', async () => {
    jest
      .spyOn(test.engine, 'write')
      .mockRejectedValueOnce(new StateError('not_ready', 'some detail', { moved: true, retry_after: 3 }));
    const response = await test.send('PUT', '/v1/a/objects/x', { json: {} });
    expect(Object.keys(response.json()).sort()).toEqual([
      'code',
      'detail',
      'request_id',
      'status',
      'title',
      'type',
    ]);
    expect(response.headers['retry-after']).toBe('3');
  });
});
