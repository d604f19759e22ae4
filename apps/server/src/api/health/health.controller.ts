import type { Socket } from 'node:net';
import { Controller, Get, Inject, Req, Res } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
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
  async health(@Req() { headers, socket }: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    await this.node.ping();
    // A comparison, because a response that named the peer would reveal the private address of a gateway.
    if (headers['x-agentstate-client'] === peerOf(socket)) void reply.header('x-agentstate-direct', '1');
    await send(ALIVE, reply.header('x-agentstate-instance', this.engine.instance));
  }

  @Get('ready')
  async ready(@Res() reply: FastifyReply): Promise<void> {
    await send(readinessResponse(await this.node.readiness(), this.lifecycle), reply);
  }
}

/** A socket that listens on IPv6 reports the address of an IPv4 client with a prefix. */
function peerOf({ remoteAddress = '', remotePort }: Socket): string {
  return `${remoteAddress.replace(/^::ffff:(?=.*\.)/, '')} ${remotePort}`;
}

async function send({ status, contentType, text }: ProbeResponse, reply: FastifyReply): Promise<void> {
  await reply.status(status).type(contentType).send(text);
}
