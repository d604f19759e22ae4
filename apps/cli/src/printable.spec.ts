import { ScriptedNode } from '../test/scripted-node';
import { printableTerminal } from './printable';

// Goal: no text of another client commands the terminal, or starts a line. Method: a node returns it in every field.

const TEXT = 'a\u001b]0;title\u0007\u009b2J\u202e\u2066\r\t\u2028\nforged';
const UNSAFE = /(?!\n)[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u;
const OBJECT = {
  id: TEXT,
  type: TEXT,
  tags: { [TEXT]: TEXT },
  body: { [TEXT]: TEXT },
  by: TEXT,
  commit_seq: 1,
};
const SETTINGS = { ns: TEXT, read_replicas: {}, indexes: [TEXT], state: TEXT };

const node = new ScriptedNode(OBJECT);

describe.each(['table', 'json'])('with --output %s', (format) => {
  test.each([
    ['get n a', 200, OBJECT],
    ['list n', 200, [OBJECT]],
    ['history n a', 200, [OBJECT]],
    ['prefixes n', 200, [TEXT]],
    ['search n word', 200, [{ score: 1, object: OBJECT, highlights: [TEXT] }]],
    ['diff n --with m', 200, [{ id: TEXT, change: 'added', after: OBJECT }]],
    ['lease show n k', 200, { key: TEXT, owner: TEXT }],
    ['lease acquire n k', 409, { code: 'lease_held', detail: TEXT, owner: TEXT }],
    ['put n a 1', 400, { code: 'invalid_request', errors: [{ field: TEXT, reason: TEXT }] }],
    ['merge n m', 409, { code: 'merge_conflict', conflicts: [{ id: TEXT, ours: OBJECT, theirs: null }] }],
    ['token revocations', 200, [{ kind: 'sub', value: TEXT, revoked_at: TEXT }]],
    ['roles list', 200, [{ name: TEXT, grants: [] }]],
    ['namespaces list', 200, [SETTINGS]],
  ])('%s prints stored text as text', async (command, status, reply) => {
    node.reply = { status, text: JSON.stringify(reply) };
    const { out, err } = await node.run([...command.split(' '), '--output', format], { isInteractive: true });
    expect(out + err).toContain('\\u202e');
    expect(out + err).not.toMatch(UNSAFE);
    expect(out + err).not.toMatch(/^\s*forged/m);
  });
});

test('JSON output keeps the value of escaped text', async () => {
  expect(JSON.parse((await node.run(['get', 'n', 'a'])).out)).toEqual(OBJECT);
});

test('a progress bar can return to the start of its line, and a question is escaped', async () => {
  const printed: string[] = [];
  const print = (text: string) => printed.push(text);
  const person = { ask: (question: string) => Promise.resolve(`${print(question)}`) };
  const terminal = printableTerminal({ environment: {}, nowMs: Date.now, out: print, err: print, person });
  terminal.err('\r## a\rb');
  await terminal.person?.ask('\u001b?');
  expect(printed).toEqual(['\r## a\\u000db', '\\u001b?']);
});
