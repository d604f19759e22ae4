import { Injectable } from '@nestjs/common';
import { accessOf } from '../../auth';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { ObjectsService } from '../objects/objects.service';
import { refuseConditions } from '../requests/conditions';
import { sendBatch, sendMinimalBatch } from '../responses/responses';
import { EngineWrites } from '../writes/engine-writes';
import { NOT_FOR_BATCHES, readBatch } from './read-batch';

/** RFC 7240, section 4.2. */
const PREFERS_MINIMAL = /(?:^|,)[ \t]*return="?minimal"?[ \t]*(?:[,;]|$)/i;

/** Converts a batch into one write, and sends its results. */
@Injectable()
export class BatchService {
  constructor(
    private readonly objects: ObjectsService,
    private readonly writes: EngineWrites,
  ) {}

  async batch(request: ApiRequest, reply: ApiReply): Promise<void> {
    refuseConditions(request.headers, ['if-match', 'if-none-match'], NOT_FOR_BATCHES);
    const { operations, requested } = readBatch(request.body, {
      makeId: this.objects.makeId,
      limitBytes: accessOf(request).bodyLimitBytes,
    });
    const isMinimal = PREFERS_MINIMAL.test(String(request.headers['prefer']));
    await this.writes.write(
      { request, reply },
      (to, done) => (isMinimal ? sendMinimalBatch(to, done.commitSeq) : sendBatch(to, operations, done)),
      operations,
      requested,
    );
  }
}
