// Derived tokens are macaroons (Birgisson et al., NDSS 2014) whose first key is the signature of a JWT; see FORMAT.md.
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  hash,
  randomBytes,
  timingSafeEqual,
} from 'node:crypto';
import { NAMESPACE_PATTERN } from '#contracts';
import { badSignature, type Claims, listClaim, malformed, numberClaim } from './claims';
import { isObject, LIST_ENTRIES_MAX, patternOf, type Restriction } from './grants';

const LINKS_MAX = 8;
const LINK_FIELDS = ['ns', 'ops', 'regions', 'exp', 'nonce', 'permit'];
export const PERMIT_NAME = /^[0-9a-f]{32}$/;
const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;

export interface TokenParts {
  /** The header and the payload of the JWT. */
  readonly signed: string;
  /** Its signature. In a derived token, it is empty or encrypted. */
  readonly signature: string;
  /** The encoded restrictions; empty unless the token is derived. */
  readonly links: readonly string[];
  readonly proof: string;
}

/** The token starts runs only in this namespace, and only while that has a permit with this name. */
export interface Permit {
  readonly ns: string;
  readonly name: string;
}

/** One step of derivation. */
export interface Link extends Restriction {
  /** Id of the token that this step has created. */
  readonly id: string;
  readonly expiresAtSeconds: number;
  readonly permit: Permit | undefined;
}

export function splitToken(token: string): TokenParts {
  const [jwt = '', ...links] = token.split('~');
  const proof = links.pop();
  if (proof !== undefined && (links.length === 0 || links.length > LINKS_MAX))
    throw malformed(`a derived token must have 1 to ${LINKS_MAX} restrictions`);
  const dot = jwt.lastIndexOf('.');
  return { signed: jwt.slice(0, dot), signature: jwt.slice(dot + 1), links, proof: proof ?? '' };
}

/** Identifies a token without a `jti`. It omits the signature, because an ECDSA signature has two valid forms. */
export const digestOf = (text: string): string => hash('sha256', text, 'base64url').slice(0, 22);

export const mac = (key: string | Buffer, text: string): string =>
  createHmac('sha256', key).update(text).digest('base64url');

/** Throws unless the holder of the JWT with this signature has started the chain, and no link was changed. */
export function checkProof({ links, proof }: TokenParts, signature: string): void {
  const expected = Buffer.from(links.reduce(mac, signature));
  const given = Buffer.from(proof);
  if (given.length !== expected.length || !timingSafeEqual(given, expected)) throw badSignature();
}

export function linksOf({ signed, links }: TokenParts): readonly Link[] {
  let id = digestOf(signed);
  return links.map((text) => {
    const fields = parseLink(text);
    const [ns, ops, regions] = ['ns', 'ops', 'regions'].map((name) => listClaim(fields, name));
    if ([ns, ops, regions].some((list) => list && list.length > LIST_ENTRIES_MAX))
      throw malformed(`a list in a restriction has more than ${LIST_ENTRIES_MAX} entries`);
    id = digestOf(`${id}~${text}`);
    const expiresAtSeconds = numberClaim(fields, 'exp') ?? Infinity;
    const limits = { namespaces: ns?.map(patternOf), operations: ops && new Set(ops), regions };
    return { id, ...limits, expiresAtSeconds, permit: permitOf(fields) };
  });
}

function permitOf(fields: Claims): Permit | undefined {
  const permit = listClaim(fields, 'permit');
  if (permit === undefined) return undefined;
  const [ns = '', name = ''] = permit;
  if (permit.length === 2 && NAMESPACE_PATTERN.test(ns) && PERMIT_NAME.test(name)) return { ns, name };
  throw malformed('the permit of a restriction must be a list of a namespace and a name');
}

/** Returns a token with one more restriction. That of an identity provider must be {@link sealed} first. */
export function derived({ signed, signature, links, proof }: TokenParts, restriction: Claims): string {
  if (links.length >= LINKS_MAX)
    throw malformed(`it already has ${LINKS_MAX} restrictions, so no token can be derived from it`);
  const link = Buffer.from(JSON.stringify(restriction)).toString('base64url');
  if (links.length === 0) return `${signed}.~${link}~${mac(signature, link)}`;
  return [`${signed}.${signature}`, ...links, link, mac(proof, link)].join('~');
}

/** Rejects unknown fields: ignoring a restriction of a later release would widen the token. */
function parseLink(text: string): Claims {
  let fields: unknown;
  try {
    fields = JSON.parse(Buffer.from(text, 'base64url').toString());
  } catch {
    throw malformed('a restriction is not JSON');
  }
  if (isObject(fields) && Object.keys(fields).every((name) => LINK_FIELDS.includes(name))) return fields;
  throw malformed(`a restriction must be an object with only ${LINK_FIELDS.join(', ')}`);
}

/**
 * Converts a provider's JWT into a derived token without restrictions. A node can't compute that signature again, so
 * the token carries it, encrypted.
 */
export function sealed({ signed, signature }: TokenParts, secret: Buffer): string {
  const iv = randomBytes(IV_BYTES);
  const cipher = createCipheriv(CIPHER, sealingKey(secret, signed), iv);
  const box = Buffer.concat([iv, cipher.update(signature, 'base64url'), cipher.final(), cipher.getAuthTag()]);
  const link = Buffer.from('{}').toString('base64url');
  return `${signed}.${box.toString('base64url')}~${link}~${mac(signature, link)}`;
}

/** Returns the signature that {@link sealed} has encrypted. */
export function unsealed({ signed, signature }: TokenParts, secret: Buffer): string {
  const box = Buffer.from(signature, 'base64url');
  try {
    const decipher = createDecipheriv(CIPHER, sealingKey(secret, signed), box.subarray(0, IV_BYTES), {
      authTagLength: TAG_BYTES,
    });
    decipher.setAuthTag(box.subarray(-TAG_BYTES));
    return Buffer.concat([decipher.update(box.subarray(IV_BYTES, -TAG_BYTES)), decipher.final()]).toString(
      'base64url',
    );
  } catch {
    throw badSignature();
  }
}

/** One key for each JWT, so that no client can exhaust the random IVs of a key that protects other clients. */
const sealingKey = (secret: Buffer, signed: string): Buffer => Buffer.from(mac(secret, signed), 'base64url');
