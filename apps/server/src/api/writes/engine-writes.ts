import { Inject, Injectable } from '@nestjs/common';
import { monotonicFactory } from 'ulid';
import {
  changesRuns,
  type ClientCommand,
  type CommandOutcome,
  type Operation,
  type WriteCommand,
} from '#contracts';
import type { Caller, Engine, RequestOptions } from '#replication';
import { Authorizer } from '../../auth';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { fenceOf } from '../requests/conditions';
import { idempotencyOf } from '../requests/idempotency-key';
import { provenanceOf } from '../requests/provenance';
import { rejection } from '../responses/responses';
import { grantedOperations, rejectionOf, visibleResults } from './permissions';

/** After this time, a client receives `timeout`, because the outcome is unknown. */
const WRITE_TIMEOUT_MS = 10_000;

export function writeOptions({ subject }: Caller): RequestOptions {
  return { timeoutMs: WRITE_TIMEOUT_MS, subject };
}

export type Done = Extract<CommandOutcome, { kind: 'done' }>;

/** Sends client commands to the engine, with the conditions from the request headers. */
@Injectable()
export class EngineWrites {
  /** One for all requests, so that the generated ids of this node increase. */
  readonly makeId = monotonicFactory();

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  /**
   * Returns the results that the token may see; throws the rejection of the state machine. A put with an empty id gets a
   * generated one. The idempotency record covers the empty id, so that a retry with another generated id still matches.
   */
  async write(request: ApiRequest, reply: ApiReply, requested: readonly Operation[]): Promise<Done> {
    const { access, headers, sharing } = request;
    const { ns } = access;
    const named = requested.map((operation) => this.withId(operation));
    const operations = grantedOperations(access, named);
    const idempotency = idempotencyOf(headers, { kind: 'write', ns, operations: requested });
    const command: WriteCommand = {
      kind: 'write',
      ns,
      operations,
      idempotency,
      fence: fenceOf(headers),
      provenance: provenanceOf(request),
    };
    if (changesRuns(command)) this.authorizer.authorizeRunsWrite(access);
    const outcome = await (sharing
      ? sharing.write(command)
      : this.engine.write(command, writeOptions(access)));
    markReplayed(reply, outcome);
    if (outcome.kind === 'rejected') throw rejectionOf(outcome, named, operations, ns);
    return { kind: 'done', commitSeq: outcome.commitSeq, results: visibleResults(access, outcome) };
  }

  withId(operation: Operation): Operation {
    return operation.id === '' ? { ...operation, id: this.makeId() } : operation;
  }

  /** Sends any command, and throws the rejection of the state machine. Only the filter of a removal shows whether it may change runs. */
  async commit({ access }: ApiRequest, reply: ApiReply, command: ClientCommand): Promise<Done> {
    if (command.kind !== 'remove' && changesRuns(command)) this.authorizer.authorizeRunsWrite(access);
    return doneOf(reply, await this.engine.write(command, writeOptions(access)));
  }
}

/** Marks the response to a retry as replayed, and throws a rejection. */
export function doneOf(reply: ApiReply, outcome: CommandOutcome): Done {
  markReplayed(reply, outcome);
  if (outcome.kind === 'rejected') throw rejection(outcome);
  return outcome;
}

function markReplayed(reply: ApiReply, { replayed }: CommandOutcome): void {
  if (replayed) reply.header('idempotency-replayed', 'true');
}
