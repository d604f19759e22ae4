// Runs a temporary PostgreSQL server, which needs no free port.
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';

const DEBIAN = '/usr/lib/postgresql';
const folders = existsSync(DEBIAN) ? readdirSync(DEBIAN).map((version) => `${DEBIAN}/${version}/bin`) : [];
export const PG_CTL = [...folders.reverse(), ...(process.env['PATH'] ?? '').split(':')]
  .map((folder) => `${folder}/pg_ctl`)
  .find(existsSync);

/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;

export function startPostgres(): { address: string; stop: () => void } {
  const folder = mkdtempSync('/tmp/postgres-');
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
  const control = (...args: string[]): unknown =>
    execFileSync(PG_CTL!, ['--silent', '--timeout=240', `--pgdata=${folder}`, ...args], {
      cwd: '/',
      env: { LC_ALL: 'C' },
      ...user,
    });
  if (user) chownSync(folder, user.uid, user.gid);
  control('init', '-o', '--no-sync --auth=trust --username=postgres --encoding=UTF8');
  control('start', `--log=${folder}/log`, '-o', `-h '' -p 5432 -F -k ${folder}`);
  return {
    address: `postgresql://postgres@${encodeURIComponent(folder)}:5432/postgres`,
    stop: () => {
      control('stop', '--mode=immediate');
      rmSync(folder, { recursive: true });
    },
  };
}
