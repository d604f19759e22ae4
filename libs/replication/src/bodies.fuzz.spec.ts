import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CodecError } from '#codec';
import { fuzz, fuzzDeadlineMs } from '#testkit';
import { decodeBusMessage } from './features/changes/bus-feed';
import {
  decodeChangesRequest,
  decodeChangesResponse,
  decodeScanRequest,
  decodeScanResponse,
} from './features/changes/history-messages';
import { decodeRowRequest, decodeRowResponse } from './features/moves/row-request';
import { decodeChunk, decodeChunkRequest, unseal } from './group/catch-up/chunk';
import { decodeConfState } from './group/replica-rows';
import { readRaftFrame } from './peers/raft-frame';
import { decodeForwardedRead, decodeForwardedWrite, decodeReadResponse } from './peers/request-messages';
import { decodeBody } from './protocol/json-bodies';

// Goal: bodies that no node of this version has sent are rejected with a CodecError, which fails the request or closes
// the link. Any other error would be a bug in the reader and end the process. Method: mutated golden bodies, passed to
// every reader, because a peer chooses the kind of its messages.

jest.setTimeout(fuzzDeadlineMs());

const READERS: Readonly<Record<string, (body: Uint8Array) => unknown>> = {
  raftFrame: (body) => [...readRaftFrame(body)].length,
  forwardedWrite: decodeForwardedWrite,
  forwardedRead: decodeForwardedRead,
  readAnswer: decodeReadResponse,
  chunkRequest: decodeChunkRequest,
  chunk: decodeChunk,
  sealed: (body) => unseal(body, (bytes) => `digest of ${bytes.length}`),
  changesQuestion: decodeChangesRequest,
  changesAnswer: decodeChangesResponse,
  scanQuestion: decodeScanRequest,
  scanAnswer: decodeScanResponse,
  rowRequest: decodeRowRequest,
  rowAnswer: decodeRowResponse,
  bus: decodeBusMessage,
  configuration: decodeConfState,
  body: (body) => decodeBody(body, { name: 'string', nodes: 'object', port: 'number' }),
};

describe('fuzz', () => {
  test('peer-bodies', async () => {
    const judge = (input: Uint8Array): string => {
      const readBy = Object.entries(READERS).filter(([, read]) => {
        try {
          read(input);
          return true;
        } catch (error) {
          if (error instanceof CodecError) return false;
          throw error;
        }
      });
      return readBy.map(([name]) => name).join(' ') || 'refused';
    };
    const seeds = readFileSync(join(__dirname, '..', 'golden', 'version-1.txt'), 'utf8')
      .trim()
      .split('\n')
      .map((line) => new Uint8Array(Buffer.from(line.split(' ')[1] ?? '', 'hex')));
    const corpus = join(__dirname, '..', 'fuzz-corpus');
    const { outcomes } = await fuzz({ name: 'peer-bodies', corpus, seeds, judge });
    const seen = [...outcomes.keys()].join(' ');
    for (const name of Object.keys(READERS).filter((one) => one !== 'body')) expect(seen).toContain(name);
  });
});
