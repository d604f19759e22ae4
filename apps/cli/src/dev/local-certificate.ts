import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CommandFailure } from '../terminal';

/** Not an authority: a client that trusts this certificate trusts no other name because of it. */
const REQUEST = `
[req]
prompt = no
distinguished_name = subject
x509_extensions = extensions
[subject]
CN = localhost
[extensions]
subjectAltName = DNS:localhost, IP:127.0.0.1, IP:::1
basicConstraints = critical, CA:FALSE
extendedKeyUsage = serverAuth
subjectKeyIdentifier = hash
`;
const ARGUMENTS =
  'req -x509 -newkey rsa:2048 -sha256 -nodes -days 365 -config request -keyout key -out certificate';

export interface CertificateFiles {
  readonly certificate: string;
  readonly key: string;
}

/** Writes a self-signed certificate for this machine into a folder, unless it has one. Node can't create certificates. */
export function localCertificate(folder: string): CertificateFiles {
  const files = { certificate: join(folder, 'agentstate-tls.crt'), key: join(folder, 'agentstate-tls.key') };
  const existing = Object.values(files).filter((file) => existsSync(file));
  if (existing.length === 2) return files;
  if (existing.length === 1)
    throw new CommandFailure(`--tls: only ${existing[0]} exists of a certificate and its key. Move it away.`);
  const work = mkdtempSync(join(folder, '.agentstate-tls-'));
  try {
    writeFileSync(join(work, 'request'), REQUEST);
    const { error, status, stderr } = spawnSync('openssl', ARGUMENTS.split(' '), {
      cwd: work,
      encoding: 'utf8',
    });
    if (error) throw new CommandFailure('--tls needs the program openssl. Install it, and try again.');
    if (status !== 0) throw new CommandFailure(`--tls: openssl failed: ${stderr.trim()}`);
    renameSync(join(work, 'key'), files.key);
    renameSync(join(work, 'certificate'), files.certificate);
    return files;
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
