import { Controller, Get, Inject, Res } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { Engine } from '#replication';
import { ALIVE, type ProbeResponse, readinessResponse } from '../../http/probe-responses';
import { Lifecycle } from '../../process/lifecycle';
import { ENGINE } from '../../replication';
import { WholeNode } from '../../whole-node/whole-node';

@ApiExcludeController()
@Controller()
export class HealthController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly lifecycle: Lifecycle,
    private readonly node: WholeNode,
  ) {}

  @Get('health')
  async health(@Res() reply: FastifyReply): Promise<void> {
    await send(ALIVE, reply.header('x-agentstate-instance', this.engine.instance));
  }

  @Get('ready')
  async ready(@Res() reply: FastifyReply): Promise<void> {
    await send(readinessResponse(await this.node.readiness(), this.lifecycle), reply);
  }
}

async function send({ status, contentType, text }: ProbeResponse, reply: FastifyReply): Promise<void> {
  await reply.status(status).type(contentType).send(text);
}
