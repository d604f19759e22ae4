// Takes a snapshot, and measures the command that restores it.
import { spawn } from 'node:child_process';
import path from 'node:path';
import type { Program } from '../tools/launcher/program';
import { residentMib } from '../tools/launcher/usage';

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const SAMPLE_MS = 20;

export async function takeSnapshot(
  server: Program,
): Promise<{ readonly snapshotId: string; readonly seconds: number; readonly bytes: number }> {
  const startMs = performance.now();
  const response = await fetch(`http://127.0.0.1:${server.port}/admin/snapshot?digests=false`, {
    method: 'POST',
  });
  if (!response.ok)
    throw new Error(`POST /admin/snapshot returned ${response.status}: ${await response.text()}`);
  const taken = (await response.json()) as {
    readonly snapshot_id: string;
    readonly groups: readonly { readonly bytes: number }[];
  };
  return {
    snapshotId: taken.snapshot_id,
    seconds: (performance.now() - startMs) / 1000,
    bytes: taken.groups.reduce((sum, group) => sum + group.bytes, 0),
  };
}

interface CommandResult {
  readonly seconds: number;
  readonly peakMib: number;
}

/** Runs `agentstate` and waits for its end; throws if it fails. */
export async function runCommand(args: readonly string[]): Promise<CommandResult> {
  const startMs = performance.now();
  const child = spawn(process.execPath, [PROGRAM, ...args], { stdio: ['ignore', 'ignore', 'inherit'] });
  let peakMib = 0;
  const sampling = setInterval(() => (peakMib = Math.max(peakMib, peakMemoryMib(child.pid))), SAMPLE_MS);
  const code = await new Promise((resolve) => child.once('close', resolve));
  clearInterval(sampling);
  if (code !== 0) throw new Error(`agentstate ${args.join(' ')} exited with code ${String(code)}`);
  return { seconds: (performance.now() - startMs) / 1000, peakMib };
}

function peakMemoryMib(processId = 0): number {
  try {
    return residentMib({ processId }, 'VmHWM') || 0;
  } catch {
    // The process has just ended.
    return 0;
  }
}
