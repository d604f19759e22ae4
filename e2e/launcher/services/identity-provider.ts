import { type ChildProcess, execFile, fork } from 'node:child_process';
import { generateKeyPairSync, type KeyObject, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { copyFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';

/** A certified implementation of OpenID Connect. */
const PACKAGE = 'oidc-provider@9.16.1';
const PROGRAM = 'identity-provider-process.mjs';
export const AUDIENCE = 'urn:agentstate';

export interface ProviderKey {
  readonly kid: string;
  readonly alg: 'RS256' | 'PS256' | 'ES256' | 'EdDSA';
  readonly privateKey: KeyObject;
  readonly publicKey: KeyObject;
}

export function providerKey(alg: ProviderKey['alg']): ProviderKey {
  const kid = randomUUID();
  if (alg === 'EdDSA') return { kid, alg, ...generateKeyPairSync('ed25519') };
  if (alg === 'ES256') return { kid, alg, ...generateKeyPairSync('ec', { namedCurve: 'P-256' }) };
  return { kid, alg, ...generateKeyPairSync('rsa', { modulusLength: 2_048 }) };
}

/** A real identity provider in a process of its own. Its clients are `alice` and `root`. */
export class IdentityProvider {
  private constructor(
    private readonly child: ChildProcess,
    readonly url: string,
  ) {}

  /** Installs the provider in an empty folder. It needs {@link publish} before the first request. */
  static async start(folder: string): Promise<IdentityProvider> {
    await writeFile(path.join(folder, 'package.json'), '{"private":true}');
    await promisify(execFile)(
      'npm',
      ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', PACKAGE],
      { cwd: folder },
    );
    await copyFile(path.join(__dirname, '..', PROGRAM), path.join(folder, PROGRAM));
    const child = fork(path.join(folder, PROGRAM), {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    const [url] = (await once(child, 'message')) as [string];
    return new IdentityProvider(child, url);
  }

  /** Replaces all keys. The first one signs new tokens. */
  async publish(...keys: readonly ProviderKey[]): Promise<void> {
    await this.send({
      keys: keys.map(({ kid, alg, privateKey }) => ({ kid, alg, ...privateKey.export({ format: 'jwk' }) })),
    });
  }

  /** Changes how requests for the discovery document and the keys end. */
  async setOutage(outage: 'none' | 'reset' | 'hang'): Promise<void> {
    await this.send({ outage });
  }

  /** Returns the number of requests for keys so far. */
  keyRequests(): Promise<number> {
    return this.send({});
  }

  /** Requests an access token with the client credentials grant. */
  async token(client: 'alice' | 'root', resource = AUDIENCE): Promise<string> {
    const response = await fetch(`${this.url}/token`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa(`${client}:secret`)}` },
      body: new URLSearchParams({ grant_type: 'client_credentials', resource }),
    });
    if (!response.ok) throw new Error(`the provider issued no token: ${await response.text()}`);
    return ((await response.json()) as { access_token: string }).access_token;
  }

  stop(): void {
    this.child.kill('SIGKILL');
  }

  private async send(change: object): Promise<number> {
    this.child.send(change);
    return ((await once(this.child, 'message')) as [number])[0];
  }
}
