import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../launcher/server-process';
import type { Name } from './names';
import { fieldsOf, type Schema } from './schema-names';

interface Message {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
  readonly headers?: object;
}

interface Operation {
  readonly parameters?: readonly { readonly in: string; readonly name: string }[];
  readonly requestBody?: Message;
  readonly responses: Readonly<Record<string, Message>>;
}

interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** Starts a node of a built checkout, and returns its routes, fields, MCP tools and metrics. */
export async function serverNames(root: string): Promise<Name[]> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-names-'));
  const backups = { BACKUP_TARGETS: `local=${folder}/backups` };
  const node = ServerProcess.spawn({
    dataDir: `${folder}/data`,
    environment: backups,
    command: [process.execPath, path.join(root, 'bin/agentstate')],
  });
  try {
    const { url } = await node.started();
    return [...(await apiNames(url)), ...(await toolNames(url)), ...(await metricNames(url))];
  } finally {
    await node.kill();
    await rm(folder, { recursive: true });
  }
}

async function apiNames(url: string): Promise<Name[]> {
  const { paths, components } = (await (await fetch(`${url}/openapi.json`)).json()) as OpenApi;
  const fields = ({ content = {} }: Message = {}): string[] =>
    Object.values(content).flatMap(({ schema }) =>
      fieldsOf(schema, components.schemas).map(([name]) => name),
    );
  return Object.entries(paths).flatMap(([template, operations]) =>
    Object.entries(operations).flatMap(([method, { parameters = [], requestBody, responses }]): Name[] => {
      const route = template.replaceAll(/\{.*?\}/g, '{}');
      const part = (kind: string, names: readonly string[]): Name[] =>
        names.map((name) => [`route ${route} ${method.toUpperCase()} ${kind}`, name]);
      const given = (place: string): string[] =>
        parameters.filter((one) => one.in === place).map(({ name }) => name.toLowerCase());
      const successes = Object.entries(responses).flatMap(([status, one]) => (status < '300' ? [one] : []));
      return [
        [`route ${route}`, method.toUpperCase()],
        ...part('query', given('query')),
        ...part('headers', given('header')),
        ...part('request', fields(requestBody)),
        ...part('response', successes.flatMap(fields)),
      ];
    }),
  );
}

async function toolNames(url: string): Promise<Name[]> {
  const response = await fetch(`${url}/mcp?ns=names`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', accept: 'application/json, text/event-stream' },
    body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/list' }),
  });
  const { result } = JSON.parse(/\{.*\}/.exec(await response.text())?.[0] ?? '{}') as {
    result?: { tools: readonly { name: string; inputSchema: Schema }[] };
  };
  return (result?.tools ?? []).flatMap(({ name, inputSchema }): Name[] => [
    ['tools', name],
    ...fieldsOf(inputSchema).map(([field]): Name => [`tool ${name}`, field]),
  ]);
}

async function metricNames(url: string): Promise<Name[]> {
  const text = await (await fetch(`${url}/metrics`)).text();
  // The default metrics of prom-client depend on the platform.
  const own = [...text.matchAll(/^# TYPE (?!nodejs_|process_)(\w+) (\w+)/gm)];
  return own.map(([, name = '', type]) => [`metrics of type ${type}`, name]);
}
