// The scripted server for the tests of every SDK. It sends the responses and faults of a script, and records all
// requests and their differences from the script. README.md describes the format.
//
// It prints one line, {"control": "http://127.0.0.1:port"}, and exits when its standard input closes.
import { EventEmitter, once } from 'node:events';
import http from 'node:http';
import { CALLS_TYPE, resultsText } from './calls.mjs';
import { mismatch } from './expectations.mjs';
import { FaultyStream } from './stream-model.mjs';

const FLOOD = Buffer.alloc(64 * 1024, 'x');
const NAMESPACE = 'agent://demo';
const TIME = '2026-11-23T09:00:00.000Z';
const PROBES = new Set(['/health', '/ready']);
const scripts = new Map();

/** Listens on a free loopback port. */
function listen(handler) {
  return new Promise((resolve) => {
    const server = http.createServer({ keepAliveTimeout: 1_000 }, handler);
    server.listen(0, '127.0.0.1', () => resolve(server));
  });
}

const urlOf = (server) => `http://127.0.0.1:${server.address().port}`;

async function bodyOf(request) {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** A running script: its servers, its next step and its report. */
class Script {
  constructor({ servers = 1, down = [], not_ready: notReady = [], steps = [], faulty_stream: seed }) {
    this.count = servers;
    this.down = new Set(down);
    this.notReady = new Set(notReady);
    this.frozen = new Set();
    this.probes = new EventEmitter();
    this.steps = steps;
    this.faultyStream = seed === undefined ? undefined : new FaultyStream(seed);
    this.next = 0;
    this.servers = [];
    this.urls = [];
    this.requests = [];
    this.problems = [];
    this.floodedBytes = 0;
    this.captured = new Map();
  }

  async start() {
    for (let at = 0; at < this.count; at++) {
      const server = await listen((request, response) => {
        request.on('error', () => undefined);
        response.on('error', () => undefined);
        this.handle(at, request, response).catch(() => response.destroy());
      });
      this.servers.push(server);
      this.urls.push(urlOf(server));
    }
    for (const at of this.down) await this.stop(this.servers[at]);
  }

  stop(server) {
    server.closeAllConnections();
    return new Promise((resolve) => server.close(resolve));
  }

  async close() {
    await Promise.all(this.servers.filter((_, at) => !this.down.has(at)).map((server) => this.stop(server)));
  }

  async handle(at, request, response) {
    const content = await bodyOf(request);
    const { method, url, headers } = request;
    if (PROBES.has(url)) return this.probe(at, url, response);
    const seen = { server: at, method, url, headers, body: content.toString('utf8') };
    this.requests.push(seen);
    if (this.faultyStream) {
      const answer = this.faultyStream.respond(
        method,
        new URL(url, 'http://node').searchParams,
        headers,
        content,
      );
      if (answer === undefined) return request.socket.resetAndDestroy();
      response.writeHead(answer.status, answer.headers);
      response.end(answer.body);
      return;
    }
    const step = this.steps[this.next++];
    const problem = step === undefined ? 'the script has no more steps' : mismatch(step, seen, this.captured);
    if (problem !== undefined) {
      this.problems.push(`request ${this.requests.length} (${method} ${url}): ${problem}`);
      response.writeHead(400, { 'content-type': 'application/problem+json' });
      response.end(JSON.stringify({ status: 400, code: 'invalid_request', detail: `scripted: ${problem}` }));
      return;
    }
    const answer = step.answer ?? { object: {} };
    if (answer.freezes) this.frozen.add(at);
    for (let count = 0; count < (answer.after_probes ?? 0); count++) await once(this.probes, `${at} /health`);
    await this.respond(answer, request, response);
  }

  /** Probes are no steps, because their number depends on time. */
  probe(at, url, response) {
    if (this.frozen.has(at)) return;
    response.writeHead(url === '/ready' && this.notReady.has(at) ? 503 : 200).end();
    this.probes.emit(`${at} ${url}`);
  }

  async respond(answer, request, response) {
    if (answer.fault === 'reset') return request.socket.resetAndDestroy();
    if (answer.fault === 'late') return;
    const headers = Object.fromEntries(
      Object.entries(answer.headers ?? {}).map(([name, value]) => [name, this.withUrls(value)]),
    );
    if (answer.stream) return this.stream(answer, headers, response);
    if (answer.code || answer.results) headers['x-request-id'] = 'r-1';
    if (answer.results) headers['content-type'] = CALLS_TYPE;
    const json = responseJson(answer);
    const text = json === undefined ? textOf(answer) : JSON.stringify(json);
    if (json !== undefined) {
      headers['content-type'] ??= answer.code
        ? 'application/problem+json'
        : 'application/json; charset=utf-8';
    }
    if (answer.fault === 'half') {
      const bytes = Buffer.from(text);
      response.writeHead(answer.status ?? 200, { ...headers, 'content-length': bytes.length });
      response.write(bytes.subarray(0, bytes.length >> 1), () => request.socket.destroy());
      return;
    }
    response.writeHead(answer.status ?? 200, headers);
    response.end(text);
  }

  async stream({ stream, status }, headers, response) {
    response.useChunkedEncodingByDefault = false;
    response.writeHead(status ?? 200, {
      'content-type': 'text/event-stream; charset=utf-8',
      ...headers,
      connection: 'close',
    });
    response.flushHeaders();
    for (const part of stream) {
      if (typeof part === 'string') response.write(part);
      else if (part.end) return response.end();
      else if (part.flood) return this.flood(response);
      else if (part.cut) return response.write('', () => response.socket.resetAndDestroy());
      else response.write(frame(part));
      // Sends each part in a separate packet if possible.
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Sends bytes without a line end until the client closes the connection. */
  async flood(response) {
    while (!response.destroyed) {
      this.floodedBytes += FLOOD.length;
      if (!response.write(FLOOD)) {
        await new Promise((resolve) => {
          const resume = () => {
            response.off('drain', resume).off('close', resume);
            resolve();
          };
          response.on('drain', resume).on('close', resume);
        });
      }
    }
  }

  withUrls(text) {
    return text.replace(/\{url:(\d)\}/g, (_, at) => this.urls[Number(at)]);
  }

  report() {
    const { requests, problems, floodedBytes } = this;
    const remaining = this.steps.length - this.next;
    return {
      requests,
      flooded_bytes: floodedBytes,
      problems: remaining > 0 ? [...problems, `${remaining} steps of the script were not reached`] : problems,
    };
  }
}

function textOf({ text = '', hex, results }) {
  if (results) return resultsText(results, responseJson);
  return hex === undefined ? text : Buffer.from(hex.replaceAll(' ', ''), 'hex');
}

/** The JSON body of a response, completed as a node would send it. */
function responseJson({ status, code, json, object, objects }) {
  if (object) return storedObject(object);
  if (objects) return objects.map(storedObject);
  if (!code) return json;
  const type = `urn:agentstate:error:${code}`;
  return { type, title: code, status, detail: 'A scripted error.', code, request_id: 'r-1', ...json };
}

function storedObject({ commit_seq = 12, ...fields }) {
  const defaults = { id: 'task-1', ns: NAMESPACE, type: 'object', body: null, tags: {}, parents: [] };
  return { ...defaults, commit: 'c0ffee', commit_seq, created_seq: commit_seq, ts: TIME, ...fields };
}

/** Formats an event as a node does. */
function frame({ bookmark, id = bookmark, commit_seq = id, put, event, ...fields }) {
  if (bookmark !== undefined) event = { type: 'BOOKMARK', ns: NAMESPACE, commit_seq };
  if (put !== undefined) {
    const object = storedObject({ id: put, commit_seq, ...fields });
    event = { type: 'PUT', ns: NAMESPACE, id: put, commit_seq, ts: TIME, object };
  }
  if (event === undefined) throw new Error('unknown part of a stream');
  return `${id === undefined ? '' : `id: ${id}\n`}data: ${JSON.stringify(event)}\n\n`;
}

let lastId = 0;
const control = await listen(async (request, response) => {
  const id = request.url.slice(1);
  if (request.method === 'POST') {
    const script = new Script(JSON.parse((await bodyOf(request)).toString('utf8')));
    await script.start();
    scripts.set(`${++lastId}`, script);
    return response.end(JSON.stringify({ id: `${lastId}`, urls: script.urls }));
  }
  const script = scripts.get(id);
  if (script === undefined) return response.writeHead(404).end();
  if (request.method === 'DELETE') {
    scripts.delete(id);
    await script.close();
  }
  response.end(JSON.stringify(script.report()));
});
process.stdout.write(`${JSON.stringify({ control: urlOf(control) })}\n`);
process.stdin.on('end', () => process.exit(0)).resume();
