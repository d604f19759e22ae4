import { rejects } from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { LIMITS } from '#contracts';

const POLL_MS = 50;
const PATIENCE_MS = 120_000;

/** Plain requests to one server. Bodies may be text, so that the benchmark chooses every byte. */
export class Api {
  constructor(private readonly port: number) {}

  /** Returns the response's text. Throws unless the request succeeds. */
  async send(method: string, path: string, body?: object | string, type?: string): Promise<string> {
    return (await this.open(method, path, body, type)).text();
  }

  /** Throws unless the server refuses the request as invalid. */
  async refusal(method: string, path: string, body: string, type?: string): Promise<void> {
    await rejects(this.send(method, path, body, type), /invalid_request/);
  }

  /** Stores objects with the ids from 0 on, in the largest possible batches. */
  async fill(ns: string, count: number, fields: object): Promise<void> {
    const fitting = Math.floor(LIMITS.bodyBytes / (JSON.stringify(fields).length + 64));
    const size = Math.min(LIMITS.batchOperations, fitting);
    for (let from = 0; from < count; from += size) {
      const length = Math.min(size, count - from);
      const ops = Array.from({ length }, (_, at) => ({ op: 'put', id: `${from + at}`, ...fields }));
      await this.send('POST', `/v1/${ns}/batch`, { ops });
    }
  }

  /** Opens a watch. `seen` resolves when its stream contains a text, and ends the watch. */
  async watch(ns: string, request: object, text: string): Promise<{ readonly seen: Promise<void> }> {
    const { body } = await this.open('POST', `/v1/${ns}/watch`, request);
    const read = async (): Promise<void> => {
      let tail = '';
      for await (const chunk of body as AsyncIterable<Uint8Array>) {
        tail = tail.slice(-text.length) + Buffer.from(chunk).toString('latin1');
        if (tail.includes(text)) return;
      }
      throw new Error(`a watch ended before it received ${text}`);
    };
    return { seen: read() };
  }

  /** Repeats a GET until its response matches. */
  async until(path: string, pattern: RegExp): Promise<void> {
    const endMs = performance.now() + PATIENCE_MS;
    while (!pattern.test(await this.send('GET', path))) {
      if (performance.now() > endMs) throw new Error(`${path} never matched ${pattern.source}`);
      await delay(POLL_MS);
    }
  }

  private async open(
    method: string,
    path: string,
    body?: object | string,
    type = 'application/json',
  ): Promise<Response> {
    const response = await fetch(`http://127.0.0.1:${this.port}${path}`, {
      method,
      headers: body === undefined ? {} : { 'content-type': type },
      body: typeof body === 'object' ? JSON.stringify(body) : body,
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
    return response;
  }
}
