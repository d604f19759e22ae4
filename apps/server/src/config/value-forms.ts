import { homedir } from 'node:os';
import { parseLocation, type Location } from '#backup';
import { parseEntryName, type EntryName, type BalancerMode } from '#replication';
import {
  NAMESPACE_PATTERN,
  RESERVED_NAMESPACE_PREFIX,
  parseBytes,
  parseDurationMs,
  parseSwitch,
} from '#contracts';
import { decodeSharedKey, type Issuer, parseIssuers } from '#tokens';
import { StartError } from './start-error';
import type { ClusterNode, HostAndPort, LogLevel } from './server-config';

/**
 * Format of an environment variable. `parse` returns `undefined` for invalid text; the error then shows `form` and
 * `example`.
 */
export interface ValueForm<Value> {
  readonly form: string;
  readonly example: string;
  readonly parse: (text: string) => Value | undefined;
  /** Quotes and spaces may be part of the value, so `parse` gets them too. */
  readonly isVerbatim?: true;
}

const NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
const HOST_PATTERN =
  /^(?:[A-Za-z0-9_](?:[A-Za-z0-9._-]{0,251}[A-Za-z0-9])?\.?|\[[0-9A-Fa-f:.]+\]|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*)$/;

/** An integer written in digits only, within inclusive bounds. */
export function wholeNumber(low: number, high: number, example: number): ValueForm<number> {
  return {
    form: `a whole number from ${low} to ${high}`,
    example: String(example),
    parse: (text) => within(low, high, /^\d{1,16}$/.test(text) ? Number(text) : undefined),
  };
}

/** A number of bytes, within inclusive bounds. */
export function size(low: number, high: number, example: string): ValueForm<number> {
  return {
    form: `a size from ${low} to ${high} bytes, as a whole number or with a unit such as MiB or GB`,
    example,
    parse: (text) => within(low, high, parseBytes(text)),
  };
}

/** A whole number of `unit`, within inclusive bounds. */
export function duration(
  unit: 'seconds' | 'milliseconds',
  low: number,
  high: number,
  example: string,
): ValueForm<number> {
  const unitMs = unit === 'seconds' ? 1_000 : 1;
  return {
    form: `a duration from ${low} to ${high} ${unit}, as a whole number or with a unit (ms, s, m, h, d)`,
    example,
    parse: (text) => within(low, high, (parseDurationMs(text, unitMs) ?? NaN) / unitMs),
  };
}

function within(low: number, high: number, value: number | undefined): number | undefined {
  return value !== undefined && Number.isInteger(value) && value >= low && value <= high ? value : undefined;
}

/** One of some lowercase words, typed in any case. */
export function oneOf<Word extends string>(words: readonly Word[], example: Word): ValueForm<Word> {
  return {
    form: `one of ${words.join(', ')}`,
    example,
    parse: (text) => words.find((word) => word === text.toLowerCase()),
  };
}

/** Throws an error of its own, which names the invalid field. */
export const issuers: ValueForm<readonly Issuer[]> = {
  form: 'a JSON list of identity providers',
  example: '[{"issuer":"https://id.example.com","audience":"agentstate","rules":[{"roles":["{groups}"]}]}]',
  parse: (text) => {
    try {
      return parseIssuers(text);
    } catch (error) {
      throw new StartError(`${(error as RangeError).message} Example: OIDC_ISSUERS=${issuers.example}`);
    }
  },
};

export const flag: ValueForm<boolean> = {
  form: 'true or false',
  example: 'true',
  parse: parseSwitch,
};

export function name(what: string, example: string): ValueForm<string> {
  return {
    form: `${what}: 1 to 63 letters, digits, dots, dashes and underscores, the first a letter or digit`,
    example,
    parse: (text) => (NAME_PATTERN.test(text) ? text : undefined),
  };
}

export const namespace: ValueForm<string> = {
  form: 'a namespace: 1 to 255 characters out of A-Z a-z 0-9 . _ : / ~ - that start with a letter or digit',
  example: 'streams',
  parse: (text) =>
    NAMESPACE_PATTERN.test(text) && !text.startsWith(RESERVED_NAMESPACE_PREFIX) ? text : undefined,
};

export const path: ValueForm<string> = {
  form: 'a path',
  example: '/var/lib/agentstate',
  parse: (text) => (text.includes('\0') ? undefined : withHome(text)),
};

/** Expands a leading `~`, which shells do, but environment files and service managers don't. */
export function withHome(text: string): string {
  return text.replace(/^~(?=\/|$)/, () => homedir());
}

export const host: ValueForm<string> = {
  form: 'a host name or address, without a port',
  example: '0.0.0.0',
  parse: (text) => (HOST_PATTERN.test(text) ? text : undefined),
};

export const logLevel = oneOf<LogLevel>(
  ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'],
  'info',
);

export const balancerMode = oneOf<BalancerMode>(['all', 'leaders', 'off'], 'leaders');

export const signingKey: ValueForm<Buffer> = {
  form: 'base64 of at least 32 random bytes',
  example: 'the output of: openssl rand -base64 32',
  parse: decodeSharedKey,
};

/** Verbatim, because nodes of every release must derive the same keys from one setting. */
export const secret: ValueForm<string> = {
  isVerbatim: true,
  form: 'a random secret of 32 to 1024 bytes, the same on every node',
  example: 'the output of: openssl rand -hex 32',
  parse: (text) => {
    const bytes = Buffer.byteLength(text);
    return bytes >= 32 && bytes <= 1_024 ? text : undefined;
  },
};

export function claim(what: string, example: string): ValueForm<string> {
  return {
    form: `the ${what} of tokens, 1 to 255 characters`,
    example,
    parse: (text) => (text.length <= 255 ? text : undefined),
  };
}

export function natsText(what: string): ValueForm<string> {
  return {
    isVerbatim: true,
    form: `${what} of the NATS server, 1 to 1024 characters`,
    example: 'agentstate',
    parse: (text) => (text.length <= 1_024 ? text.replace(/\r$/, '') : undefined),
  };
}

/** The seed of a NATS user key: `SU` followed by base32. */
export const nkeySeed: ValueForm<string> = {
  form: 'the seed of a NATS user, beginning with SU',
  example: 'the output of: nk -gen user',
  parse: (text) => (/^SU[A-Z2-7]{56}$/.test(text) ? text : undefined),
};

/** The content of a `.creds` file: the JWT of a NATS user, followed by its seed. */
export const natsCreds: ValueForm<string> = {
  form: 'the content of a .creds file, with the JWT and the seed of a NATS user',
  example: 'the output of: nsc generate creds',
  parse: (text) =>
    /BEGIN NATS USER JWT-+\s+\S+\s+-[^]*BEGIN USER NKEY SEED-+\s+SU[A-Z2-7]{56}\s+-/.test(text)
      ? text
      : undefined,
};

export function url(protocols: readonly string[], example: string): ValueForm<string> {
  return {
    form: `a URL with ${protocols.join(' or ')}`,
    example,
    parse: (text) => (URL.canParse(text) && protocols.includes(new URL(text).protocol) ? text : undefined),
  };
}

export const advertisedUrl: ValueForm<string> = {
  form: 'an http or https URL without a path, or "off"',
  example: 'https://node-1.example.com:8080',
  parse: (text) => {
    if (text.toLowerCase() === 'off') return '';
    return /^https?:\/\/[^/@?#]+\/?$/.test(text) && URL.canParse(text) ? new URL(text).origin : undefined;
  },
};

export const corsOrigin: ValueForm<string> = {
  form: 'an origin (scheme, host and port, nothing after them) or *',
  example: 'https://console.example.com',
  parse: (text) => {
    if (text === '*') return text;
    if (!URL.canParse(text)) return undefined;
    const { protocol, origin } = new URL(text);
    return (protocol === 'http:' || protocol === 'https:') && origin === text.replace(/\/$/, '').toLowerCase()
      ? origin
      : undefined;
  },
};

export const hostAndPort: ValueForm<HostAndPort> = {
  form: 'host:port',
  example: 'node-1.internal:7400',
  parse: parseHostAndPort,
};

export const clusterNode: ValueForm<ClusterNode> = {
  form: 'name=host:port@region',
  example: 'node-1=10.0.0.1:7400@us-west-2',
  parse: (text) => {
    const parts = /^([^=]+)=(.+)@([^@]+)$/.exec(text);
    const address = parts ? parseHostAndPort(parts[2] ?? '') : undefined;
    const [, nodeName = '', , region = ''] = parts ?? [];
    if (!address || !NAME_PATTERN.test(nodeName) || !NAME_PATTERN.test(region)) return undefined;
    return { name: nodeName, region, ...address };
  },
};

export const backupTarget: ValueForm<{ readonly region: string; readonly location: Location }> = {
  form: 'region=s3://bucket/prefix or region=/folder',
  example: 'us-west-2=s3://agentstate-backups/production',
  parse: (text) => {
    const [, region = '', place = ''] = /^([^=]+)=(.+)$/.exec(text) ?? [];
    const location = NAME_PATTERN.test(region) ? parseLocation(withHome(place)) : undefined;
    return location && { region, location };
  },
};

export const entryName: ValueForm<EntryName> = {
  form: 'group:index:term of a log entry, as shown in the error',
  example: '1:4711:3',
  parse: parseEntryName,
};

/** A comma-separated list with at least one item; whitespace around items and a final comma are ignored. */
export function list<Item>(item: ValueForm<Item>): ValueForm<readonly Item[]> {
  return {
    form: `a comma-separated list, each ${item.form}`,
    example: item.example,
    parse: (text) => {
      const items = text
        .replace(/,$/, '')
        .split(',')
        .map((part) => item.parse(part.trim()));
      return items.some((parsed) => parsed === undefined) ? undefined : (items as Item[]);
    },
  };
}

function parseHostAndPort(text: string): HostAndPort | undefined {
  const colon = text.lastIndexOf(':');
  const address = text.slice(0, colon);
  const port = wholeNumber(1, 65_535, 7400).parse(text.slice(colon + 1));
  return colon > 0 && port !== undefined && HOST_PATTERN.test(address) ? { host: address, port } : undefined;
}

export const AUDIT_LEVELS = ['none', 'writes', 'all'] as const;

export const auditLevel: ValueForm<(typeof AUDIT_LEVELS)[number]> = {
  form: 'none, writes or all',
  example: 'writes',
  parse: (text) => AUDIT_LEVELS.find((level) => level === text),
};
