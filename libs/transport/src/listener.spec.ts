import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';

import { TestNode } from '../testing/test-node';
import { shardMark } from './shard-mark';

it('closes after the end of a process that got one of its connections', async () => {
  const shard = spawn(process.execPath, ['-e', 'process.on("message", () => process.exit())'], {
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
  const { transport } = await TestNode.start(1, {
    passToShard: (_, socket) => void shard.send('peer', socket),
  });
  const peer = connect(transport.address.port, '127.0.0.1').on('error', () => undefined);
  peer.resume().write(shardMark(1));
  await once(shard, 'exit');
  await expect(transport.close()).resolves.toBeUndefined();
});
