import { Scratch } from '../../tools/launcher/scratch';
import { residentMib } from '../../tools/launcher/usage';
import { Client } from '../launcher/client';

const LIMIT_MIB = 512;
const CLIENTS = 8;
const WRITES = 500;

/**
 * Goal: a node with a container limit of 512 MiB isn't killed when clients write large objects. Method: write 450 MB
 * with the settings that Node and the server derive from such a limit, and read the memory that Linux reports.
 */
test('large objects fit into a limit of 512 MiB', async () => {
  const scratch = new Scratch();
  try {
    const server = await scratch.start({
      dataDir: await scratch.folder(),
      environment: {
        MEMORY_LIMIT_BYTES: `${LIMIT_MIB * 1_048_576}`,
        NODE_OPTIONS: `--max-old-space-size=${LIMIT_MIB / 2} --max-semi-space-size=32`,
      },
    });
    const client = new Client(server.url, 'agent://large');
    const body = 'x'.repeat(900_000);
    let written = 0;
    let mostMib = 0;
    const write = async (): Promise<void> => {
      while (written < WRITES) {
        expect((await client.put(`o-${written++}`, { body })).status).toBe(200);
        mostMib = Math.max(mostMib, residentMib(server));
      }
    };
    await Promise.all(Array.from({ length: CLIENTS }, write));
    console.log(`${WRITES} objects of 900 KB: at most ${mostMib.toFixed(0)} MiB resident`);
    expect(mostMib).toBeLessThan(LIMIT_MIB);
  } finally {
    await scratch.clear();
  }
});
