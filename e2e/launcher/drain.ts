import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { until } from '../../tools/launcher/until';
import type { ClusterNode } from './cluster-node';

/** The command in the chart's `preStop` hook. It signals process 1 of the container and waits before the stop. */
const PRE_STOP = /"-c", "(kill -\w+) 1 && sleep/.exec(
  readFileSync(path.join(__dirname, '../../deploy/helm/templates/statefulset.yaml'), 'utf8'),
)?.[1];

/** Stops a node as in docs/operations/upgrade.md: SIGUSR2, not ready, SIGTERM. */
export async function drainAndStop(node: ClusterNode): Promise<void> {
  execFileSync('/bin/sh', ['-c', `${PRE_STOP ?? 'false'} ${node.processId}`]);
  await until(`${node.name} to report that it is draining`, async () => {
    const { status, headers } = await fetch(`${node.url}/ready`);
    return status === 503 && headers.get('connection') !== 'close';
  });
  await until(`${node.name} to lead no group`, async () => {
    const groups = await Promise.all([0, 1].map((group) => node.group(group)));
    return groups.every((metrics) => metrics?.isLeader === false);
  });
  expect(await node.terminate()).toEqual({ code: 0, signal: null });
}
