// Memory, open files and CPU time of processes, from Linux's /proc, and the disk use of folders.
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

interface Process {
  readonly processId: number;
}

/** Current (`VmRSS`) or peak (`VmHWM`) resident memory in MiB; `NaN` while the process exits. */
export function residentMib({ processId }: Process, which: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
  const status = readFileSync(`/proc/${processId}/status`, 'utf8');
  return Number(new RegExp(`^${which}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]) / 1024;
}

/** Number of open files, including sockets. */
export function openFiles({ processId }: Process): number {
  return readdirSync(`/proc/${processId}/fd`).length;
}

/** Disk space of a folder in MiB. `du` also prints the total if it fails for a file that was just deleted. */
export function diskMib(folder: string): Promise<number> {
  return new Promise((resolve) => execFile('du', ['-sk', folder], (_, out) => resolve(parseInt(out) / 1024)));
}

/** CPU time of a process in milliseconds: of all its threads, and of its main thread. Linux counts in steps of 10 ms. */
export interface CpuTimes extends Process {
  readonly allMs: number;
  readonly mainMs: number;
}

/** Returns one entry for the process, and one for each of its children. */
export function cpuTimes({ processId: parent }: Process): readonly CpuTimes[] {
  return readdirSync('/proc')
    .map(Number)
    .filter(Number.isInteger)
    .flatMap((processId) => {
      const stat = statOf(processId);
      if (stat === undefined || (processId !== parent && stat.parent !== parent)) return [];
      return { processId, allMs: stat.cpuMs, mainMs: statOf(`${processId}/task/${processId}`)?.cpuMs ?? 0 };
    });
}

/** Total CPU time of the process and its children in milliseconds. */
export function cpuMsOf(process: Process): number {
  return cpuTimes(process).reduce((sum, { allMs }) => sum + allMs, 0);
}

/** Reads `/proc/<task>/stat`; `undefined` if the task has ended. */
function statOf(task: number | string): { readonly parent: number; readonly cpuMs: number } | undefined {
  try {
    const fields = readFileSync(`/proc/${task}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    return { parent: Number(fields[1]), cpuMs: (Number(fields[11]) + Number(fields[12])) * 10 };
  } catch {
    return undefined;
  }
}
