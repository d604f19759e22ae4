import type { CallToolResult, Tool as Listing } from '@modelcontextprotocol/server';
import { z } from 'zod';
import { stringifyJson } from '#client';
import type { Call } from './call';
import { withMarks } from './exact-numbers';
import { MCP_LIMITS } from './limits';
import { beginningOf } from './results';

/** A tool. It is defined once, whereas the HTTP transport creates a server for each request. */
export interface Tool {
  readonly listing: Listing;
  run(input: unknown, call: Call): Promise<CallToolResult>;
}

/** Clients use these hints to decide which calls the user must confirm. */
const EFFECTS = {
  reads: { readOnlyHint: true, destructiveHint: false, idempotentHint: true },
  adds: { readOnlyHint: false, destructiveHint: false, idempotentHint: false },
  replaces: { readOnlyHint: false, destructiveHint: true, idempotentHint: false },
  deletes: { readOnlyHint: false, destructiveHint: true, idempotentHint: true },
} as const;

interface Definition<Input, Output> {
  readonly name: string;
  readonly description: string;
  readonly effect: keyof typeof EFFECTS;
  readonly input: z.ZodType<Input>;
  readonly output?: z.ZodType<Output>;
  readonly run: (input: Input, call: Call) => Promise<Output>;
  /** The result for clients that don't read structured content; JSON by default. */
  readonly text?: (output: Output, call: Call) => string;
}

export function tool<Input, Output extends object>(definition: Definition<Input, Output>): Tool {
  const { name, description, effect, input, output, run, text } = definition;
  return {
    listing: {
      name,
      description,
      inputSchema: jsonSchemaOf(input),
      ...(output && { outputSchema: jsonSchemaOf(output) }),
      annotations: { openWorldHint: false, ...EFFECTS[effect] },
    },
    run: async (given, call) => {
      const parsed = input.safeParse(given);
      if (!parsed.success)
        throw new Error(`Invalid arguments for ${name}:\n${z.prettifyError(parsed.error)}`);
      const result = await run(parsed.data, call);
      const warning = call.warning && beginningOf(call.warning, MCP_LIMITS.warningBytes);
      const texts = [text?.(result, call) ?? stringifyJson(result), ...(warning ? [warning] : [])];
      return {
        content: texts.map((one) => ({ type: 'text', text: one })),
        structuredContent: withMarks({ warning, ...result }),
      };
    },
  };
}

/** Omits the dialect: the schemas are valid in all of them, and some clients reject those that they don't support. */
function jsonSchemaOf(schema: z.ZodType): Listing['inputSchema'] {
  const json = z.toJSONSchema(schema, { io: 'input' });
  delete json.$schema;
  return json as Listing['inputSchema'];
}

/** An array whose validation stops at the first invalid item. Reporting a million of them would block the node. */
export function listOf<Item>(item: z.ZodType<Item>): z.ZodType<Item[]> {
  return z.preprocess((value) => {
    if (!Array.isArray(value)) return value;
    const invalid = value.findIndex((one) => !item.safeParse(one).success);
    return (invalid === -1 ? value : value.slice(0, invalid + 1)) as unknown;
  }, z.array(item));
}

export const CURSOR = z.string().optional().describe('next_cursor of the previous result of the same call');
