import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { S3Client, S3ClientConfig } from '@aws-sdk/client-s3';
import type { BackupTarget, ObjectInfo } from './target';

const CONNECT_MS = 5_000;
const DEFAULT_TIMEOUT_MS = 60_000;

export interface S3Options {
  /** Deadline of one call, including credentials, retries and the body of the response. */
  readonly timeoutMs?: number | undefined;
  /** Whether the bucket is in the path of a URL instead of its host name. By default, only with a custom endpoint. */
  readonly pathStyle?: boolean | undefined;
  /** Ends all calls. */
  readonly signal?: AbortSignal;
  /** Called once if the bucket keeps deleted objects as older versions. */
  readonly onVersioned?: () => void;
}

type Sdk = typeof import('@aws-sdk/client-s3');
type Call<Result> = (client: S3Client, sdk: Sdk, options: { abortSignal: AbortSignal }) => Promise<Result>;

/**
 * A bucket of S3 or of a compatible service. The SDK reads credentials, region and endpoint from the usual places, such
 * as `AWS_ACCESS_KEY_ID`, `AWS_REGION` and `AWS_ENDPOINT_URL`. It is loaded with the first request, because most nodes
 * and commands never need it.
 */
export class S3Target implements BackupTarget {
  private opened: Promise<{ readonly client: S3Client; readonly sdk: Sdk }> | undefined;
  private isVersioned = false;
  private hasAskedForVersioning = false;

  constructor(
    private readonly location: { readonly bucket: string; readonly prefix: string },
    private readonly options: S3Options = {},
  ) {}

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const { VersionId: version } = await this.call(`the upload of ${key}`, (client, sdk, options) =>
      client.send(new sdk.PutObjectCommand({ ...this.object(key), Body: bytes }), options),
    );
    if (version !== undefined && version !== 'null') this.reportVersioning();
    else void this.askForVersioning();
  }

  get(key: string): Promise<Uint8Array> {
    return this.call(`the download of ${key}`, async (client, sdk, options) => {
      const { Body } = await client.send(new sdk.GetObjectCommand(this.object(key)), options);
      if (Body === undefined) throw new Error(`the response for ${key} has no body`);
      const body = Body as Readable;
      options.abortSignal.addEventListener('abort', () => body.destroy());
      return buffer(body);
    });
  }

  async list(prefix: string): Promise<readonly string[]> {
    return (await this.describe(prefix)).map(({ key }) => key);
  }

  async describe(prefix: string, after?: string): Promise<readonly ObjectInfo[]> {
    const { bucket: Bucket, prefix: own } = this.location;
    const StartAfter = after === undefined ? undefined : own + after;
    const objects: ObjectInfo[] = [];
    let token: string | undefined;
    do {
      const request = { Bucket, Prefix: own + prefix, StartAfter, ContinuationToken: token };
      const page = await this.call('the listing of objects', (client, sdk, options) =>
        client.send(new sdk.ListObjectsV2Command(request), options),
      );
      for (const { Key: key, Size: bytes = 0, ETag: version = '' } of page.Contents ?? [])
        if (key !== undefined) objects.push({ key: key.slice(own.length), bytes, version });
      token = page.NextContinuationToken;
    } while (token);
    return objects;
  }

  async remove(key: string): Promise<void> {
    await this.call(`the deletion of ${key}`, (client, sdk, options) =>
      client.send(new sdk.DeleteObjectCommand(this.object(key)), options),
    ).catch((error: Error & { readonly $metadata?: { readonly httpStatusCode?: number } }) => {
      // AWS returns 204 for a missing key; Google Cloud Storage and others return 404.
      if (error.$metadata?.httpStatusCode !== 404 || error.name === 'NoSuchBucket') throw error;
    });
  }

  /** The timeouts of the SDK end with the headers of a response, and not all of its steps observe the signal. */
  private async call<Result>(what: string, call: Call<Result>): Promise<Result> {
    const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = this.options;
    const { client, sdk } = await this.open();
    signal?.throwIfAborted();
    const ending = new AbortController();
    const ended = new Promise<never>((_, reject) =>
      ending.signal.addEventListener('abort', () => reject(ending.signal.reason as Error)),
    );
    const stop = (): void => ending.abort(signal?.reason);
    const late = (): void =>
      ending.abort(new Error(`${what} took longer than ${timeoutMs / 1_000} s (BACKUP_TIMEOUT)`));
    const timer = setTimeout(late, timeoutMs);
    signal?.addEventListener('abort', stop);
    try {
      return await Promise.race([ended, call(client, sdk, { abortSignal: ending.signal })]);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', stop);
    }
  }

  /** Finds buckets whose uploads don't show their versions, such as those with suspended versioning. */
  private async askForVersioning(): Promise<void> {
    if (this.hasAskedForVersioning || this.options.onVersioned === undefined) return;
    this.hasAskedForVersioning = true;
    // The permission for this request is optional, and not every service has it.
    const response = await this.call('the check of versioning', (client, sdk, options) =>
      client.send(new sdk.GetBucketVersioningCommand({ Bucket: this.location.bucket }), options),
    ).catch(() => undefined);
    if (response?.Status === 'Enabled' || response?.Status === 'Suspended') this.reportVersioning();
  }

  private reportVersioning(): void {
    if (!this.isVersioned) this.options.onVersioned?.();
    this.isVersioned = true;
  }

  private object(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.location.bucket, Key: this.location.prefix + key };
  }

  private open(): Promise<{ readonly client: S3Client; readonly sdk: Sdk }> {
    // On Node 20 the SDK would print a note for developers (docs/adr/0070-backups.md) between the lines of the log.
    process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';
    return (this.opened ??= import('@aws-sdk/client-s3').then((sdk) => ({
      client: new sdk.S3Client(clientSettings(process.env, this.options.pathStyle)),
      sdk,
    })));
  }
}

/** Returns the settings in which the client differs from the defaults of the SDK. */
export function clientSettings(environment: NodeJS.ProcessEnv, pathStyle?: boolean): S3ClientConfig {
  const { AWS_REGION, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3 } = environment;
  const { AWS_REQUEST_CHECKSUM_CALCULATION: sent, AWS_RESPONSE_CHECKSUM_VALIDATION: checked } = environment;
  const isCompatible = Boolean(AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL);
  const region = AWS_REGION || AWS_DEFAULT_REGION || (isCompatible ? 'us-east-1' : undefined);
  return {
    ...(region !== undefined && { region }),
    // Most compatible services have no host name for each bucket.
    forcePathStyle: pathStyle ?? isCompatible,
    // Many of them reject the optional checksums. Each upload is read back and compared in any case.
    ...(isCompatible && !sent && { requestChecksumCalculation: 'WHEN_REQUIRED' }),
    ...(isCompatible && !checked && { responseChecksumValidation: 'WHEN_REQUIRED' }),
    requestHandler: { connectionTimeout: CONNECT_MS },
  };
}
