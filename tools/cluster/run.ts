import { LinkRelay } from '../launcher/link-relay';
import { NATS, NATS_IS_MISSING, spawnNats } from '../launcher/nats-server';
import { Cluster } from './cluster';
import { isInteractive, introduction, readCommands, printerFor } from './console';
import { type ClusterSettings, USAGE, readSettings } from './settings';

/** Resolves to the exit code: 0 after a signal from the user, 1 if all nodes exited on their own. */
async function run({ natsPort, roundTripMs, ...settings }: ClusterSettings): Promise<number> {
  const relays = await Promise.all(
    (roundTripMs > 0 ? settings.nodes : []).map(({ peerPort }) => LinkRelay.open(peerPort)),
  );
  for (const relay of relays) relay.slowDown(roundTripMs / 2);
  const nodes = settings.nodes.map((node, at) => ({ ...node, relayPort: relays[at]?.port ?? node.peerPort }));
  const only = nodes.find(({ name }) => name === settings.only?.name);
  const print = printerFor(process.stdout, nodes);
  // A NATS server on this machine would be a shortcut between the regions.
  const program = process.env['NATS_URL'] || roundTripMs > 0 ? undefined : NATS;
  const cluster = new Cluster(nodes, print, program && `nats://127.0.0.1:${natsPort}`);
  const nats =
    program !== undefined && only === undefined ? spawnNats(natsPort, [], { isDetached: true }) : undefined;
  let stopping = false;
  let isOver = false;
  void nats?.exit.then(({ code, signal }) => {
    if (isOver) return;
    const lastError = nats.output.match(/^.*\[(FTL|ERR)\].*$/gm)?.at(-1);
    print(`NATS exited (${lastError ?? signal ?? `exit code ${code}`}); watches continue without it`);
  });
  const stop = (): void => {
    if (!stopping) print('stopping');
    stopping = true;
    void cluster.stop();
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop);
  for (const node of only === undefined ? nodes : [only]) cluster.start(node);
  const interactive = only === undefined && isInteractive(process.stdin);
  const natsStatus = process.env['NATS_URL']
    ? `Using NATS at ${process.env['NATS_URL'].replace(/\/\/[^@/]*@/g, '//')}.`
    : roundTripMs > 0
      ? `A round trip between two regions takes ${roundTripMs} ms.`
      : nats === undefined
        ? `${NATS_IS_MISSING}; watch events come from the log.`
        : `NATS runs at 127.0.0.1:${natsPort}, pid ${nats.processId}; watches continue if you kill it.`;
  if (only === undefined) print(introduction(nodes, cluster, { interactive, nats: natsStatus }));
  if (interactive) readCommands(process.stdin, nodes, cluster, print);
  await cluster.allExited;
  isOver = true;
  await nats?.kill();
  await Promise.all(relays.map((relay) => relay.close()));
  process.stdin.destroy();
  return stopping ? 0 : 1;
}

const args = process.argv.slice(2);
const settings = readSettings(args);
if (args.includes('--help') || args.includes('-h')) {
  process.stdout.write(USAGE);
} else if (settings === undefined) {
  process.stderr.write(USAGE);
  process.exitCode = 2;
} else {
  void run(settings).then((code) => {
    process.exitCode = code;
  });
}
