import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { configWarnings } from './config-warnings';
import { readConfig } from './read-config';
import { StartError } from './start-error';
import { FILE_VARIABLES, VARIABLES } from './variables';

/** Example key from the deployment guide. */
const GUIDE_KEY = 'dGhpc2lzYXNhbXBsZWtleWZvcmRlbW9zdHJhdGlvbnB1cnBvc2Vz';
const DEV = { DEV_MODE: 'true' };

function startErrorOf(environment: NodeJS.ProcessEnv): string {
  try {
    readConfig(environment);
  } catch (error) {
    expect(error).toBeInstanceOf(StartError);
    const { message } = error as Error;
    expect(message).not.toContain('\n');
    return message;
  }
  throw new Error('the configuration was accepted');
}

describe('readConfig', () => {
  it('fits the connections into the limit of open files', () => {
    expect(readConfig(DEV, 1_024)).toMatchObject({ maxWatchers: 342, files: { apiConnections: 457 } });
    expect(readConfig({ ...DEV, MAX_WATCHERS: '5000' }, 1_024).maxWatchers).toBe(5_000);
    expect(readConfig(DEV, 20_000).maxWatchers).toBe(10_000);
    expect(() => readConfig(DEV, 128)).toThrow('the limit of 128 open files');
  });

  it('has the documented defaults', () => {
    expect(readConfig(DEV)).toMatchObject({
      dataDir: './data',
      region: 'local',
      httpHost: '127.0.0.1',
      httpPort: 8080,
      adminPort: 9090,
      adminOnApiPort: true,
      capabilityKeys: [],
      maxBodyBytes: 1048576,
      rateLimitQps: 0,
      maxWatchers: 10000,
      watchBufferEvents: 10000,
      watchBufferBytes: 10485760,
      historyRetentionSeconds: 604800,
      historyRetentionBytes: 1073741824,
      walSegmentBytes: 67108864,
      raftHeartbeatMs: 100,
      raftElectionTimeoutMs: 1000,
      maxClockOffsetMs: 5000,
      shards: 1,
      logLevel: 'info',
      peerPort: 7400,
      defaultReplicas: 3,
    });
  });

  it('limits a token to a tenth of the watchers, but to at least 100', () => {
    const perToken = (environment: NodeJS.ProcessEnv): number =>
      readConfig({ ...DEV, ...environment }).maxWatchersPerToken;
    expect([undefined, '50000', '200', '20', '0'].map((MAX_WATCHERS) => perToken({ MAX_WATCHERS }))).toEqual([
      1_000, 5_000, 100, 20, 0,
    ]);
    expect(perToken({ MAX_WATCHERS_PER_TOKEN: '7' })).toBe(7);
  });

  it('listens on all addresses when keys are set', () => {
    const config = readConfig({ CAP_KEY_ACTIVE_ID: 'active', CAP_KEY_ACTIVE: GUIDE_KEY });
    expect(config.httpHost).toBe('0.0.0.0');
    expect(config.capabilityKeys.map(({ id, key }) => [id, key.length])).toEqual([['active', 39]]);
  });

  it('reads a key of several lines', () => {
    const { capabilityKeys } = readConfig({ CAP_KEY_ACTIVE: `${'A'.repeat(64)}\n${'A'.repeat(22)}==\n` });
    expect(capabilityKeys[0]?.key).toEqual(Buffer.alloc(64));
  });

  it('reads secrets from files', () => {
    const path = join(mkdtempSync(join(tmpdir(), 'agentstate-')), 'key');
    writeFileSync(path, `${GUIDE_KEY}\n`);
    expect(readConfig({ CAP_KEY_ACTIVE_FILE: path }).capabilityKeys[0]?.key.length).toBe(39);
    expect(startErrorOf({ CAP_KEY_ACTIVE_FILE: `${path}-not-there` })).toMatch(
      /^CAP_KEY_ACTIVE_FILE must be .*Example: /,
    );
    expect(startErrorOf({ CAP_KEY_ACTIVE_FILE: path, CAP_KEY_ACTIVE: GUIDE_KEY })).toContain(
      'Set only one of them',
    );
    expect(FILE_VARIABLES).toEqual(
      expect.arrayContaining(['CAP_KEY_ACTIVE_ID', 'CAP_KEY_NEXT_ID', 'CAP_KEY_NEXT']),
    );
  });

  it('accepts the same key twice during a rotation, but not two keys with the same id', () => {
    const promoted = { CAP_KEY_ACTIVE_ID: 'b', CAP_KEY_ACTIVE: GUIDE_KEY, CAP_KEY_NEXT_ID: 'b' };
    const { capabilityKeys } = readConfig({ ...promoted, CAP_KEY_NEXT: GUIDE_KEY });
    expect(capabilityKeys.map(({ id }) => id)).toEqual(['b', 'b']);
    const other = Buffer.alloc(32, 7).toString('base64');
    expect(startErrorOf({ ...promoted, CAP_KEY_NEXT: other })).toMatch(/^CAP_KEY_NEXT_ID must differ from/);
  });

  it('names an empty file where it needs a value', () => {
    const path = join(mkdtempSync(join(tmpdir(), 'agentstate-')), 'key');
    writeFileSync(path, '\n');
    const isEmpty = (name: string): string => `${name}_FILE names the empty file ${path}`;
    const nats = { ...DEV, NATS_URL: 'nats://127.0.0.1', NATS_USER: 'u' };
    expect(startErrorOf({ CAP_KEY_ACTIVE_FILE: path })).toContain(isEmpty('CAP_KEY_ACTIVE'));
    expect(startErrorOf({ CAP_KEY_ACTIVE_FILE: path, CAP_KEY_NEXT: GUIDE_KEY })).toContain(
      isEmpty('CAP_KEY_ACTIVE'),
    );
    expect(startErrorOf({ OIDC_ISSUERS_FILE: path })).toContain(isEmpty('OIDC_ISSUERS'));
    expect(startErrorOf({ ...nats, NATS_PASSWORD_FILE: path })).toContain(isEmpty('NATS_PASSWORD'));
    expect(readConfig({ ...DEV, CLUSTER_SECRET_FILE: path }).clusterSecretAbsence).toBe(
      isEmpty('CLUSTER_SECRET'),
    );
    expect(configWarnings({ ...DEV, CAP_KEY_ACTIVE_FILE: path })).toEqual([
      `${isEmpty('CAP_KEY_ACTIVE')}, so this node checks no tokens.`,
    ]);
    // The chart mounts empty files for the keys that a secret lacks.
    const { capabilityKeys } = readConfig({ CAP_KEY_ACTIVE: GUIDE_KEY, CAP_KEY_NEXT_FILE: path });
    expect(capabilityKeys).toHaveLength(1);
  });

  it('requires a key outside dev mode', () => {
    for (const mode of [{}, { DEV_MODE: 'false' }, { DEV_MODE: '' }]) {
      expect(startErrorOf(mode)).toMatch(/^CAP_KEY_ACTIVE is not set\. .*Example: CAP_KEY_ACTIVE=/);
    }
  });

  it.each([
    ['HTTP_PORT', '99999'],
    ['HTTP_PORT', '80 80'],
    ['ADMIN_PORT', '-1'],
    ['ADMIN_ON_API_PORT', 'maybe'],
    ['SNAPSHOT_INTERVAL', '500ms'],
    ['HISTORY_RETENTION_SECONDS', '1M'],
    ['REGION', 'us west'],
    ['NODE_ID', '-x'],
    ['HTTP_HOST', 'http://x'],
    ['MAX_BODY_BYTES', '1M'],
    ['MAX_BODY_BYTES', '0'],
    ['MAX_BODY_BYTES', '8388609'],
    ['RATE_LIMIT_QPS', '1.5'],
    ['WATCH_BUFFER_SIZE', '0'],
    ['WAL_SEGMENT_BYTES', '1e6'],
    ['RAFT_HEARTBEAT_MS', ''.padEnd(20, '9')],
    ['LOG_LEVEL', 'loud'],
    ['CORS_ORIGINS', 'https://a.example,localhost'],
    ['CORS_ORIGINS', 'https://a.example/path'],
    ['CLUSTER_NODES', 'node-1@host:7400'],
    ['CLUSTER_JOIN', 'host'],
    ['NATS_URL', 'http://x'],
    ['CLUSTER_SECRET', 'x'.repeat(31)],
  ])('rejects %s=%s with the expected format and an example', (name, value) => {
    const message = startErrorOf({ ...DEV, [name]: value });
    const { form, example } = VARIABLES[name as keyof typeof VARIABLES];
    expect(message).toMatch(new RegExp(`^${name} must be `));
    expect(message).toContain(form);
    expect(message).toContain(`Example: ${name}=${example}`);
  });

  it('limits bodies to the size that fits into one frame between nodes', () => {
    expect(readConfig({ ...DEV, MAX_BODY_BYTES: '8388608' }).maxBodyBytes).toBe(8_388_608);
    expect(VARIABLES.MAX_BODY_BYTES.form).toContain('from 1 to 8388608 bytes');
  });

  it('never includes a secret in an error', () => {
    for (const name of ['CAP_KEY_ACTIVE', 'CAP_KEY_NEXT', 'CLUSTER_SECRET']) {
      const message = startErrorOf({
        ...DEV,
        [name]: 'hush-hush'.repeat(name === 'CLUSTER_SECRET' ? 200 : 1),
      });
      expect(message).toMatch(new RegExp(`^${name} must be `));
      expect(message).not.toContain('hush-hush');
    }
  });

  it.each([
    'WAL_SEGMENT_BYTE',
    'WATCH_BUFER_SIZE',
    'CAP_KEY',
    'CAP_KEY_ACTIVE_IDS',
    'RAFT_TICKS',
    'HISTORY_RETENTION',
    'MAX_WATCHER',
    'ADMIN_PROT',
    'HTTP_PORTS',
    'CORS_ORIGIN',
    'RATE_LIMIT_QPM',
    'SNAPSHOT_INTERVAL_SECONDS',
    'SNAPSHOT_RETENTION',
    'MAX_BODY',
    'MAX_BODY_SIZE',
    'MAX_WATCHERS_PER_NAMESPACE',
    'MAX_CONNECTIONS_PER_IP',
    'AUTH_FAILURE_QPS',
    'ADMIN_HOST',
    'ADMIN_ON_API',
    'ADMIN_PORT_NUMBER',
    'API_WORKER_COUNT',
    'CORS_ORIGINS_ALLOWED',
    'DATA_DIRECTORY',
    'DEFAULT_REPLICA_COUNT',
    'BACKUP_DIR',
  ])('starts with the unknown variable %s, and warns', (name) => {
    expect(readConfig({ ...DEV, [name]: '1' })).toEqual(readConfig(DEV));
    expect(configWarnings({ ...DEV, [name]: '1' })).toEqual([
      expect.stringMatching(new RegExp(`^${name} is not a variable of this server`)),
    ]);
  });

  it('ignores variables of other programs', () => {
    const rest = {
      PATH: '/bin',
      NODE_ENV: 'production',
      NODE_IP: '10.0.0.1',
      HTTP_PROXY: 'http://proxy',
      OTEL_SERVICE_NAME: 'x',
      NATS_SERVICE_HOST: '10.0.0.2',
      CLUSTER_SERVICE_HOST: '10.0.0.3',
      CLUSTER_PORT_7400_TCP_ADDR: '10.0.0.3',
      AGENTSTATE_URL: 'http://x',
      AGENTSTATE_SERVICE_HOST: '10.0.0.4',
      AGENTSTATE_PORT_8080_TCP: 'tcp://10.0.0.4:8080',
      SNAPSHOT_CONTROLLER_SERVICE_PORT_HTTP: '80',
      SNAPSHOT_PORT_8080_TCP: 'tcp://10.0.0.5:8080',
      ADMIN_SERVICE_HOST: '10.0.0.6',
      ADMIN_PORT_9000_TCP_PROTO: 'tcp',
      ADMIN_PASSWORD: 'x',
      MAX_CONNECTIONS: '5',
      CORS_ALLOW_CREDENTIALS: 'true',
      XDG_DATA_DIRS: '/usr/share',
      NODE_NAME: 'worker-1',
      API_KEY: 'x',
    };
    expect(configWarnings({ ...DEV, ...rest })).toEqual([]);
  });

  it('rejects variables of features that this version does not support', () => {
    for (const [name, value] of [['API_WORKERS', '2']] as const) {
      expect(startErrorOf({ ...DEV, [name]: value })).toBe(`${name} is not supported. Use SHARDS instead.`);
    }
    expect(readConfig({ ...DEV, TLS_CERT_PATH: '/a', TLS_KEY_PATH: '/b' }).tls).toEqual({
      certPath: '/a',
      keyPath: '/b',
    });
    expect(startErrorOf({ ...DEV, TLS_CERT_PATH: '/a' })).toMatch(/^TLS_KEY_PATH must be/);
  });

  it('checks variables that depend on each other', () => {
    expect(startErrorOf({ ...DEV, RAFT_HEARTBEAT_MS: '500' })).toMatch(/^RAFT_ELECTION_TIMEOUT_MS must be/);
    expect(startErrorOf({ ...DEV, HTTP_PORT: '9090' })).toMatch(/^ADMIN_PORT must differ/);
  });
});

describe('values as people type them', () => {
  const CLEAN = {
    DEV_MODE: 'true',
    DATA_DIR: join(homedir(), 'no-such-node'),
    HTTP_PORT: '8081',
    REGION: 'eu',
    LOG_LEVEL: 'warn',
    CAP_KEY_ACTIVE: GUIDE_KEY,
    CORS_ORIGINS: 'https://a.example,https://b.example',
    MEMORY_LIMIT_BYTES: '1073741824',
    HISTORY_RETENTION_SECONDS: '259200',
    RAFT_ELECTION_TIMEOUT_MS: '2000',
    NATS_URL: '',
  };

  it.each(['%s\r', ' %s ', '"%s"', "'%s'\r"])('are the same in the form %j', (form) => {
    const typed = Object.entries(CLEAN).map(([name, value]) => [name, form.replace('%s', value)] as const);
    expect(readConfig(Object.fromEntries(typed))).toEqual(readConfig(CLEAN));
  });

  it.each([
    ['DEV_MODE', '1'],
    ['DEV_MODE', 'TRUE'],
    ['DATA_DIR', '~/no-such-node'],
    ['LOG_LEVEL', 'WARN'],
    ['CORS_ORIGINS', 'https://a.example/, https://B.example,'],
    ['MEMORY_LIMIT_BYTES', '1GiB'],
    ['HISTORY_RETENTION_SECONDS', '3d'],
    ['RAFT_ELECTION_TIMEOUT_MS', '2s'],
  ])('include %s=%s', (name, value) => {
    expect(readConfig({ ...CLEAN, [name]: value })).toEqual(readConfig(CLEAN));
  });

  it('keep the secret of a cluster as it is, with a warning', () => {
    const environment = { ...DEV, CLUSTER_SECRET: `"${'x'.repeat(32)}"` };
    expect(readConfig(environment).clusterSecret).toBe(environment.CLUSTER_SECRET);
    expect(configWarnings(environment)).toEqual([expect.stringMatching(/^CLUSTER_SECRET has quotes/)]);
  });

  it('find a node that an earlier release created in a folder with a CR', () => {
    const meant = join(mkdtempSync(join(tmpdir(), 'agentstate-')), 'data');
    const environment = { ...DEV, DATA_DIR: `${meant}\r` };
    const createNode = (folder: string) => {
      mkdirSync(folder);
      writeFileSync(join(folder, 'node.json'), '');
    };
    expect(readConfig(environment).dataDir).toBe(meant);
    createNode(`${meant}\r`);
    expect(readConfig(environment).dataDir).toBe(`${meant}\r`);
    expect(configWarnings(environment)).toEqual([expect.stringContaining('rename the folder')]);
    createNode(meant);
    expect(startErrorOf(environment)).toContain('is ambiguous');
  });
});

it.each([
  [{ OTEL_SERVICE_NAME: 'x' }, []],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: 'x' }, ['traces', 'metrics']],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: 'x', OTEL_SDK_DISABLED: 'TRUE' }, []],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: 'x', OTEL_TRACES_EXPORTER: 'none' }, ['metrics']],
  [{ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'x' }, ['traces']],
  [{ OTEL_METRICS_EXPORTER: 'console, otlp' }, ['metrics']],
])('with %j, a node exports %j', (variables, signals) => {
  expect(readConfig({ ...DEV, ...variables }).otlpSignals).toEqual(signals);
});

describe('TEST_CLOCK', () => {
  it.each([
    [{ DEV_MODE: 'false', CAP_KEY_ACTIVE: Buffer.alloc(32, 1).toString('base64') }, 'only for tests'],
    [{ CLUSTER_JOIN: 'other:7400' }, 'lone node'],
    [{ CLUSTER_NODES: 'node-1=one:7400@r,node-2=two:7400@r' }, 'lone node'],
    [{ SHARDS: '2', MEMORY_LIMIT_BYTES: '2GiB' }, 'one shard'],
  ])('is refused with %j', (variables, reason) => {
    expect(() => readConfig({ ...DEV, TEST_CLOCK: 'true', ...variables })).toThrow(reason);
  });
});
