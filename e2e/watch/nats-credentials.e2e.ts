import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { nkeys } from '@nats-io/transport-node';
import { NatsBus, type NatsBusOptions } from '#nats';
import { TestAuthority } from '#testkit';
import { NatsServer } from '../../tools/launcher/nats-server';
import { until } from '../../tools/launcher/until';

type Proof = Pick<NatsBusOptions, 'credentials' | 'tls'>;

const TOPIC = { placement: 'default', key: 'k' };
const PASSWORD = 'a-password-of-this-test';
const TOKEN = 'a-token-of-this-test';

const SECRET = { secret: 'of the nodes', onForged: () => undefined };

/** Collects the node's log, to check its messages and that it contains no secret. */
class Lines {
  text = '';
  readonly info = (fields: object, message: string): void => this.add(fields, message);
  readonly warn = (fields: object, message: string): void => this.add(fields, message);
  private add(fields: object, message: string): void {
    const errors = Object.values(fields).map((value: unknown) =>
      value instanceof Error ? value.stack : value,
    );
    this.text += `${message} ${JSON.stringify(errors)}\n`;
  }
}

function open(server: NatsServer, proof: Proof, logger: Lines): NatsBus {
  // Uses the host name, because the client checks certificates only by name.
  const url = server.url.replace('127.0.0.1', 'localhost');
  return NatsBus.open({ urls: [url], name: 'node-1', clusterId: 'c', logger, ...SECRET, ...proof });
}

/** Checks that a message passes from one connection to another. */
async function expectDelivery(server: NatsServer, proof: Proof): Promise<void> {
  const logger = new Lines();
  const [from, to] = [open(server, proof, logger), open(server, proof, logger)];
  try {
    const received: string[] = [];
    to.subscribe(TOPIC, (message) => received.push(Buffer.from(message).toString()));
    await until(`a message; ${logger.text}`, () => {
      from.publish(TOPIC, Buffer.from('event'));
      return received.includes('event');
    });
  } finally {
    await Promise.all([from.close(), to.close()]);
  }
}

/** Checks that the bus keeps retrying, logs this, transports nothing, and never logs the secret. */
async function expectRejection(server: NatsServer, proof: Proof, secret: string): Promise<void> {
  const logger = new Lines();
  const bus = open(server, proof, logger);
  try {
    await until('the rejection to be logged', () => logger.text !== '');
    expect(bus.state).toBe('degraded');
    expect(bus.carries('default')).toBe(false);
    expect(bus.publish(TOPIC, Buffer.from('event'))).toBe(false);
    expect(logger.text).not.toContain(secret);
  } finally {
    await bus.close();
  }
}

/** Signs the claims of an operator, account or user, as `nsc` does. */
function natsJwt(issuer: nkeys.KeyPair, subject: nkeys.KeyPair, claims: object): string {
  const text = [
    { typ: 'JWT', alg: 'ed25519-nkey' },
    { iat: 1, iss: issuer.getPublicKey(), sub: subject.getPublicKey(), nats: { version: 2, ...claims } },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  return `${text}.${Buffer.from(issuer.sign(Buffer.from(text))).toString('base64url')}`;
}

/** Goal: every supported authentication method gives access to a real NATS server, and invalid credentials do not. */
describe('a node and a NATS server', () => {
  let folder: string;
  let server: NatsServer | undefined;
  beforeEach(async () => {
    folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-nats-'));
  });
  afterEach(async () => {
    server?.kill();
    server = undefined;
    await rm(folder, { recursive: true, force: true });
  });

  test('that requires a user and a password', async () => {
    server = await NatsServer.start(['--user', 'node', '--pass', PASSWORD]);
    const user = (password: string): Proof => ({ credentials: { kind: 'user', user: 'node', password } });
    await expectDelivery(server, user(PASSWORD));
    await expectRejection(server, user('another-password'), 'another-password');
    await expectRejection(server, { credentials: { kind: 'none' } }, PASSWORD);
  });

  test('that requires a token', async () => {
    server = await NatsServer.start(['--auth', TOKEN]);
    await expectDelivery(server, { credentials: { kind: 'token', token: TOKEN } });
    await expectRejection(
      server,
      { credentials: { kind: 'token', token: 'another-token' } },
      'another-token',
    );
  });

  test('that requires an nkey', async () => {
    const seedOf = (pair: nkeys.KeyPair): string => Buffer.from(pair.getSeed()).toString();
    const [known, stranger] = [nkeys.createUser(), nkeys.createUser()];
    const config = path.join(folder, 'nats.conf');
    await writeFile(config, `authorization { users: [ { nkey: ${known.getPublicKey()} } ] }\n`);
    server = await NatsServer.start(['--config', config]);
    await expectDelivery(server, { credentials: { kind: 'nkey', seed: seedOf(known) } });
    await expectRejection(
      server,
      { credentials: { kind: 'nkey', seed: seedOf(stranger) } },
      seedOf(stranger),
    );
  });

  test('that requires a .creds file', async () => {
    const [operator, account] = [nkeys.createOperator(), nkeys.createAccount()];
    const unlimited = { subs: -1, data: -1, payload: -1 };
    const accountJwt = natsJwt(operator, account, { type: 'account', limits: { conn: -1, ...unlimited } });
    const config = path.join(folder, 'nats.conf');
    await writeFile(
      config,
      `operator: ${natsJwt(operator, operator, { type: 'operator' })}\nresolver: MEMORY\n` +
        `resolver_preload: { ${account.getPublicKey()}: ${accountJwt} }\n`,
    );
    server = await NatsServer.start(['--config', config]);
    const userOf = (issuer: nkeys.KeyPair): [Proof, string] => {
      const user = nkeys.createUser();
      const seed = Buffer.from(user.getSeed()).toString();
      const block = (name: string, text: string) =>
        `-----BEGIN ${name}-----\r\n${text}\r\n------END ${name}------\r\n`;
      const jwt = natsJwt(issuer, user, { type: 'user', ...unlimited });
      const creds = `${block('NATS USER JWT', jwt)}\r\n${block('USER NKEY SEED', seed)}`;
      return [{ credentials: { kind: 'creds', creds } }, seed];
    };
    await expectDelivery(server, userOf(account)[0]);
    await expectRejection(server, ...userOf(nkeys.createAccount()));
  });

  test('that denies publishing', async () => {
    const config = path.join(folder, 'nats.conf');
    const permissions = 'permissions: { publish: ["other"], subscribe: [">"] }';
    await writeFile(
      config,
      `authorization { users: [ { user: node, password: ${PASSWORD}, ${permissions} } ] }\n`,
    );
    server = await NatsServer.start(['--config', config]);
    const logger = new Lines();
    const bus = open(server, { credentials: { kind: 'user', user: 'node', password: PASSWORD } }, logger);
    try {
      await until('the connection', () => bus.carries('default'));
      for (let event = 0; event < 20; event++) bus.publish(TOPIC, Buffer.from('event'));
      await until('the fallback to peer links', () => !bus.carries('default'));
    } finally {
      await bus.close();
    }
    expect(logger.text.trim().split('\n')).toEqual([
      expect.stringContaining('NATS connected'),
      expect.stringContaining('NATS denied a subject'),
    ]);
  });

  test('with the documented password and configuration', async () => {
    const deploy = path.join(__dirname, '../../deploy/nats');
    const [, prefix] = /NATS_PASSWORD="(.*)\$\(openssl/.exec(await readFile(`${deploy}/README.md`, 'utf8'))!;
    // Random digits that begin like a number with an exponent.
    const password = `${prefix}80e1fa`;
    const config = path.join(folder, 'nats.conf');
    await writeFile(config, (await readFile(`${deploy}/one-region.conf`, 'utf8')).replace(/^http: .*$/m, ''));
    server = await NatsServer.start(['--config', config], { NATS_PASSWORD: password });
    await expectDelivery(server, { credentials: { kind: 'user', user: 'agentstate', password } });
  });

  test('that uses TLS and requires a certificate', async () => {
    const [authority, others] = [new TestAuthority('ours'), new TestAuthority('theirs')];
    try {
      const [ofServer, ofNode] = [authority.issue('DNS:localhost'), authority.issue('DNS:node-1')];
      const ofStranger = others.issue('DNS:node-1');
      server = await NatsServer.start([
        ...['--tlsverify', '--tlscert', ofServer.certPath, '--tlskey', ofServer.keyPath],
        ...['--tlscacert', ofServer.caPath],
      ]);
      const none = { kind: 'none' } as const;
      const { certPath, keyPath, caPath } = ofNode;
      await expectDelivery(server, { credentials: none, tls: { certPath, keyPath, caPath } });
      // Rejected: a server certificate of an unknown authority, a node without a certificate, and one with a foreign
      // one.
      await expectRejection(
        server,
        { credentials: none, tls: { certPath, keyPath, caPath: ofStranger.caPath } },
        'PRIVATE',
      );
      await expectRejection(server, { credentials: none, tls: { caPath } }, 'PRIVATE');
      const foreign = { certPath: ofStranger.certPath, keyPath: ofStranger.keyPath, caPath };
      await expectRejection(server, { credentials: none, tls: foreign }, 'PRIVATE');
    } finally {
      authority.remove();
      others.remove();
    }
  });
});
