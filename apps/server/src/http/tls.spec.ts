import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pino from 'pino';
import { type IssuedCertificate, TestAuthority, describeTls } from '#testkit';
import { ReloadingTls } from './tls';

// Goal: changed files take effect if they match each other; otherwise the current ones stay in use and the log says
// why.
// Method: real files and certificates, polled every few milliseconds; log lines signal when to continue.

describeTls('ReloadingTls', () => {
  let authority: TestAuthority;
  let folder: string;
  let tls: ReloadingTls | undefined;

  beforeEach(() => {
    authority = new TestAuthority('ours');
    folder = mkdtempSync(join(tmpdir(), 'agentstate-tls-'));
  });
  afterEach(() => {
    tls?.close();
    authority.remove();
    rmSync(folder, { recursive: true });
  });

  const certPath = (): string => join(folder, 'cert.pem');
  const keyPath = (): string => join(folder, 'key.pem');
  function place(certificate: IssuedCertificate): void {
    copyFileSync(certificate.certPath, certPath());
    copyFileSync(certificate.keyPath, keyPath());
  }

  test('reloads changed files that match each other, and otherwise keeps the current ones', async () => {
    const first = authority.issue('DNS:first');
    const second = authority.issue('DNS:second');
    place(first);
    const lines = new LogLines();
    const used: string[] = [];
    const ends: number[] = [];
    const reloading = new ReloadingTls({ certPath: certPath(), keyPath: keyPath() }, 'clients', 5);
    tls = reloading;
    reloading.follow(
      { logger: pino({}, lines), certificateLoaded: (_, notAfterSeconds) => void ends.push(notAfterSeconds) },
      () => void used.push(reloading.material.cert.toString()),
    );
    copyFileSync(second.certPath, certPath());
    expect(await lines.next('cannot reload TLS files')).toMatchObject({
      level: 50,
      reason: `TLS_KEY_PATH=${keyPath()} does not match the certificate of TLS_CERT_PATH=${certPath()}.`,
    });
    rmSync(keyPath());
    expect(await lines.next('cannot reload TLS files')).toMatchObject({
      reason: expect.stringContaining('(ENOENT)') as string,
    });
    expect([reloading.material.cert.toString(), used]).toEqual([first.cert, []]);
    writeFileSync(keyPath(), second.key);
    await lines.next('TLS files reloaded');
    expect([used, ends.length]).toEqual([[second.cert], 2]);
    place(authority.issue('DNS:ended', 0));
    expect(await lines.next('has expired')).toMatchObject({ level: 40, use: 'clients' });
  });
});

/** A log destination that returns each line once. */
class LogLines {
  private readonly lines: Record<string, unknown>[] = [];
  private wake: () => void = () => undefined;

  write(line: string): void {
    this.lines.push(JSON.parse(line) as Record<string, unknown>);
    this.wake();
  }

  /** Returns the next unread line with this text and drops the lines before it. */
  async next(text: string): Promise<Record<string, unknown>> {
    for (;;) {
      const line = this.lines.shift();
      if (line === undefined) await new Promise<void>((resolve) => (this.wake = resolve));
      else if (String(line['msg']).includes(text)) return line;
    }
  }
}
