import { Controller, Get, Res } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { prometheusContentType } from 'prom-client';
import { WholeNode } from '../../whole-node/whole-node';

@ApiExcludeController()
@Controller('metrics')
export class MetricsController {
  constructor(private readonly node: WholeNode) {}

  @Get()
  async scrape(@Res() reply: FastifyReply): Promise<void> {
    const text = await this.node.metrics();
    await reply.type(prometheusContentType).send(text);
  }
}
