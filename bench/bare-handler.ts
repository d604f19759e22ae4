import 'reflect-metadata';
import { executionAsyncResource } from 'node:async_hooks';
import { Body, Controller, Get, HttpCode, Module, Param, Put } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FastifyAdapter, type NestFastifyApplication } from '@nestjs/platform-fastify';
import { requestBody } from './workload';

/**
 * The baseline: a handler without storage, which shows the highest rate that NestJS and Fastify reach on this machine
 * at this moment. It parses the same requests as the server and returns responses of the same size.
 */
@Controller('v1/:ns/objects')
class BareController {
  private readonly stored = responseFor('object-0', JSON.parse(requestBody(0)) as object);

  @Put(':id')
  @HttpCode(200)
  put(@Param('id') id: string, @Body() object: object): string {
    return responseFor(id, object);
  }

  @Get(':id')
  get(): string {
    return this.stored;
  }
}

function responseFor(id: string, object: object): string {
  return JSON.stringify({
    id,
    ns: 'agent://bench',
    ...object,
    parents: [],
    commit: '0'.repeat(64),
    commit_seq: 1,
    created_seq: 1,
    ts: '2026-01-01T00:00:00.000Z',
  });
}

@Module({ controllers: [BareController] })
class BareModule {}

const keptTicks: object[] = [];

async function main(): Promise<void> {
  // As in the server's `keepNextTickFast`, so that both get the same from Node.
  process.nextTick(() => keptTicks.push(executionAsyncResource()));
  const application = await NestFactory.create<NestFastifyApplication>(BareModule, new FastifyAdapter(), {
    logger: false,
  });
  application
    .getHttpAdapter()
    .getInstance()
    .addHook('onSend', (_request, reply, payload, done) => {
      void reply.header('content-type', 'application/json');
      done(null, payload);
    });
  await application.listen(0, '127.0.0.1');
  const { port } = new URL(await application.getUrl());
  process.stdout.write(`${JSON.stringify({ http_port: Number(port) })}\n`);
}

void main();
