import { Inject, Injectable } from '@nestjs/common';
import type { ClientCommand, CommandOutcome, Operation, WriteCommand } from '#contracts';
import type { Engine } from '#replication';
import { accessOf } from '../../auth';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { ENGINE } from '../../replication';
import { fenceOf } from '../requests/conditions';
import { idempotencyOf } from '../requests/idempotency-key';
import { provenanceOf } from '../requests/provenance';
import { refuseParameters } from '../requests/validation';
import { rejection } from '../responses/responses';
import { grantedOperations, rejectionOf, visibleResults } from './permissions';

/** After this time, a client receives `timeout`, because the outcome is unknown. */
export const WRITE_TIMEOUT = { timeoutMs: 10_000 } as const;

export interface Exchange {
  readonly request: ApiRequest;
  readonly reply: ApiReply;
}

export type Done = Extract<CommandOutcome, { kind: 'done' }>;

/** Sends client commands to the engine, with the conditions from the request headers. */
@Injectable()
export class EngineWrites {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  /**
   * Writes and calls `respond` with the results; throws the rejection of the state machine.
   * `requested` holds the operations as the client sent them, without generated ids, so that a retry with other
   * generated ids still matches its idempotency record.
   */
  async write(
    exchange: Exchange,
    respond: (reply: ApiReply, done: Done) => void,
    operations: readonly Operation[],
    requested: readonly Operation[] = operations,
  ): Promise<void> {
    refuseParameters(exchange.request);
    const access = accessOf(exchange.request);
    const { ns } = access;
    const { headers } = exchange.request;
    const granted = grantedOperations(access, operations);
    const command: WriteCommand = {
      kind: 'write',
      ns,
      operations: granted,
      idempotency: idempotencyOf(headers, { kind: 'write', ns, operations: requested }),
      fence: fenceOf(headers),
      provenance: provenanceOf(exchange.request),
    };
    const outcome = await this.engine.write(command, WRITE_TIMEOUT);
    markReplayed(exchange.reply, outcome);
    if (outcome.kind === 'rejected') throw rejectionOf(outcome, operations, granted, ns);
    const results = visibleResults(access, outcome);
    respond(exchange.reply, { kind: 'done', commitSeq: outcome.commitSeq, results });
  }

  /** Sends any command, and throws the rejection of the state machine. */
  async commit(reply: ApiReply, command: ClientCommand): Promise<Done> {
    return doneOf(reply, await this.engine.write(command, WRITE_TIMEOUT));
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
