import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { freePorts } from '../../../tools/launcher/free-ports';
import { until } from '../../../tools/launcher/until';

const PROGRAMS = path.join(homedir(), 'go/bin');
const PACKAGE = 'github.com/versity/versitygw/cmd/versitygw@v1.8.0';
/** Optimizing the server would take longer than it runs. */
const QUICK_BUILD = ['-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];
/** Building the server takes several minutes on a small machine. */
export const INSTALL_TIMEOUT_MS = 1_800_000;

/** Returns the path of versitygw. Builds it on first use, which needs Go. */
export function s3Program(): string {
  const program = path.join(PROGRAMS, 'versitygw');
  if (existsSync(program)) return program;
  try {
    execFileSync('go', ['install', ...QUICK_BUILD, PACKAGE], {
      env: { ...process.env, GOBIN: PROGRAMS },
      stdio: 'pipe',
    });
  } catch (cause) {
    throw new Error(`versitygw could not be built. Install Go, and run: go install ${PACKAGE}`, { cause });
  }
  return program;
}

/** A real S3 server that stores objects in a folder. */
export class S3Server {
  private constructor(
    private readonly child: ChildProcess,
    private readonly port: number,
  ) {}

  /** Starts the server with one empty bucket. */
  static async start(folder: string, bucket: string): Promise<S3Server> {
    const [port = 0] = await freePorts(1);
    const [data, metadata] = [path.join(folder, 'data'), path.join(folder, 'metadata')];
    mkdirSync(path.join(data, bucket), { recursive: true });
    mkdirSync(metadata);
    const args = ['--port', `127.0.0.1:${port}`, '--quiet', 'posix', '--sidecar', metadata, data];
    const child = spawn(s3Program(), args, {
      env: { ...process.env, ROOT_ACCESS_KEY: 'test', ROOT_SECRET_KEY: 'test-secret' },
      stdio: 'ignore',
    });
    const server = new S3Server(child, port);
    await until('the S3 server to respond', () =>
      fetch(`http://127.0.0.1:${port}`).then(
        () => true,
        () => undefined,
      ),
    );
    return server;
  }

  /** The variables with which any S3 client reaches the server. */
  get environment(): Readonly<Record<string, string>> {
    return {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${this.port}`,
      AWS_ACCESS_KEY_ID: 'test',
      AWS_SECRET_ACCESS_KEY: 'test-secret',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
  }

  stop(): void {
    this.child.kill('SIGKILL');
  }
}
