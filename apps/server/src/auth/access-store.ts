import { hash, randomBytes } from 'node:crypto';
import { StateError } from '#contracts';
import type { AccessDocuments, Engine } from '#replication';
import {
  type Grant,
  type GrantJson,
  grantOf,
  type Issuer,
  type StoredKeys,
  type VerifiedToken,
} from '#tokens';

/** Every node holds all documents in memory. */
const DOCUMENTS_MAX = { role: 1_000, revocation: 100_000 } as const;
const SEALING_SECRET = 'sealing-secret';
const NEW_KEY_SECONDS = 120;

export const REVOCATION_KINDS = ['jti', 'sub', 'kid'] as const;
type RevocationKind = (typeof REVOCATION_KINDS)[number];

export interface Role {
  readonly name: string;
  readonly grants: readonly GrantJson[];
}

export interface RevocationTarget {
  readonly kind: RevocationKind;
  readonly value: string;
}

export interface Revocation extends RevocationTarget {
  readonly revoked_at: string;
  readonly expires_at: string | null;
}

/** Roles, revocations and keys in the replicated state. libs/tokens/FORMAT.md describes the documents. */
export class AccessStore {
  private readonly parsedRoles = new WeakMap<Role, readonly Grant[]>();

  constructor(
    readonly documents: AccessDocuments,
    private readonly time: Engine['time'],
  ) {}

  /** An unknown role grants nothing. */
  grantsOf(name: string): readonly Grant[] {
    const role = this.documents.all.get(`role/${name}`) as Role | undefined;
    if (!role) return [];
    const grants = this.parsedRoles.get(role) ?? role.grants.map(grantOf);
    this.parsedRoles.set(role, grants);
    return grants;
  }

  /** Returns the first revocation that applies to a token. */
  revocationOf(token: VerifiedToken): RevocationTarget | undefined {
    return targetsOf(token).find((target) => this.current(`revocation/${nameOf(target)}`));
  }

  roles(): Promise<Role[]> {
    return this.list('role');
  }

  async role(name: string): Promise<Role> {
    return (await this.get('role', name)) as Role;
  }

  setRole(role: Role): Promise<Role> {
    return this.put('role', role.name, role);
  }

  deleteRole(name: string): Promise<void> {
    return this.delete('role', name);
  }

  /** Oldest first. */
  async revocations(): Promise<Revocation[]> {
    const all = await this.list<Revocation>('revocation');
    return all.sort((one, other) => (one.revoked_at < other.revoked_at ? -1 : 1));
  }

  revoke(target: RevocationTarget, ttlSeconds: number | undefined): Promise<Revocation> {
    const nowMs = this.time.latestMs();
    const after = (seconds: number): string => new Date(nowMs + seconds * 1_000).toISOString();
    const times = { revoked_at: after(0), expires_at: ttlSeconds === undefined ? null : after(ttlSeconds) };
    return this.put('revocation', nameOf(target), { ...target, ...times });
  }

  deleteRevocation(target: RevocationTarget): Promise<void> {
    return this.delete('revocation', nameOf(target));
  }

  sealingSecret(): Buffer | undefined {
    const stored = this.documents.all.get(SEALING_SECRET) as { readonly secret: string } | undefined;
    return stored && Buffer.from(stored.secret, 'base64');
  }

  /** Creates the secret on first use. If several nodes do so at once, all use the first one. */
  async ensureSealingSecret(): Promise<Buffer> {
    const secret = this.sealingSecret();
    if (secret) return secret;
    try {
      await this.documents.put(
        SEALING_SECRET,
        { secret: randomBytes(32).toString('base64') },
        { ifNoneMatch: true },
      );
    } catch (error) {
      if (!(error instanceof StateError) || error.code !== 'precondition_failed') throw error;
      await this.documents.refreshed();
    }
    return this.ensureSealingSecret();
  }

  /** Notifies the other nodes of a new signing key. The key itself is never stored. */
  announceKey(id: string): Promise<void> {
    return this.documents.put(newKeyId(id), {}, { ttlSeconds: NEW_KEY_SECONDS });
  }

  isKeyAnnounced(id: string): boolean {
    return this.documents.all.has(newKeyId(id));
  }

  keysOf(issuer: Issuer): StoredKeys | undefined {
    return this.documents.all.get(keysId(issuer)) as StoredKeys | undefined;
  }

  /** Stores keys for nodes that start during an outage. Unchanged keys are written only to renew their time. */
  async storeKeys(issuer: Issuer, fetched: StoredKeys): Promise<void> {
    const stored = this.keysOf(issuer);
    const textOf = ({ keys }: StoredKeys): string =>
      keys
        .map((key) => JSON.stringify(key))
        .sort()
        .join();
    const renewalMs =
      stored && textOf(stored) === textOf(fetched) ? (issuer.maxStaleSeconds * 1_000) / 24 : 0;
    if (fetched.fetched_ms <= (stored?.fetched_ms ?? 0) + renewalMs) return;
    await this.documents.put(keysId(issuer), fetched, { ttlSeconds: issuer.maxStaleSeconds });
  }

  /** A revocation ends when both clocks have passed its end, because tokens are checked against the wall clock. */
  private current(id: string): object | undefined {
    const document: Partial<Revocation> | undefined = this.documents.all.get(id);
    const end = document?.expires_at;
    return end && Date.parse(end) <= Math.min(Date.now(), this.time.nowMs()) ? undefined : document;
  }

  private idsOf(kind: keyof typeof DOCUMENTS_MAX): string[] {
    return [...this.documents.all.keys()].filter((id) => id.startsWith(kind));
  }

  private async list<Document>(kind: keyof typeof DOCUMENTS_MAX): Promise<Document[]> {
    await this.documents.refreshed();
    return this.idsOf(kind)
      .sort()
      .flatMap((id) => (this.current(id) as Document | undefined) ?? []);
  }

  private async get(kind: keyof typeof DOCUMENTS_MAX, name: string): Promise<object> {
    await this.documents.refreshed();
    const document = this.current(`${kind}/${name}`);
    if (document) return document;
    throw new StateError('not_found', `This ${kind} does not exist. GET /admin/${kind}s lists all of them.`);
  }

  private async put<Document extends object>(
    kind: keyof typeof DOCUMENTS_MAX,
    name: string,
    document: Document,
  ): Promise<Document> {
    const id = `${kind}/${name}`;
    const { all } = this.documents;
    const most = DOCUMENTS_MAX[kind];
    if (all.size >= most && !all.has(id) && this.idsOf(kind).length >= most)
      throw new StateError('conflict', `The cluster has reached its limit of ${most} ${kind}s. Delete some.`);
    await this.documents.put(id, document);
    return document;
  }

  private async delete(kind: keyof typeof DOCUMENTS_MAX, name: string): Promise<void> {
    await this.get(kind, name);
    await this.documents.delete(`${kind}/${name}`);
  }
}

/** All revocations that would apply to a token. */
function targetsOf({ id, ancestors, subject, key }: VerifiedToken): readonly RevocationTarget[] {
  return [
    ...[id, ...ancestors].map((value) => ({ kind: 'jti', value }) as const),
    ...(subject === undefined ? [] : [{ kind: 'sub', value: subject } as const]),
    { kind: 'kid', value: key.id },
  ];
}

/** A digest, because the value can be longer than the id of a document. */
const nameOf = ({ kind, value }: RevocationTarget): string => `${kind}/${hash('sha256', value, 'hex')}`;
const newKeyId = (id: string): string => `new-key/${hash('sha256', id, 'hex')}`;
const keysId = ({ url, jwksUri = '' }: Issuer): string =>
  `keys/${hash('sha256', `${url} ${jwksUri}`, 'hex')}`;
