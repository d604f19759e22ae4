// The code that continues a thread from a checkpoint.
import type { History } from '../../decoder';
import { at, listAt, textAt } from '../../fields';
import { actionsOf, type Interrupt, keysOf } from './state';

/**
 * Takes the body of a checkpoint, LangGraph's metadata, and the interrupts to resume. JSON strings are literals of both
 * languages, so no name can add code.
 */
export function codeFor(body: unknown, metadata: unknown, interrupts: readonly Interrupt[]): History['code'] {
  const [thread_id, checkpoint_ns, checkpoint_id] = ['thread_id', 'checkpoint_ns', 'checkpoint_id'].map(
    (key) => textAt(body, key) ?? '',
  ) as [string, string, string];
  const parents = keysOf(at(metadata, 'parents')).map((name) => [
    name,
    textAt(metadata, 'parents', name) ?? '',
  ]);
  const checkpoint_map = Object.fromEntries([...parents, [checkpoint_ns, checkpoint_id]]) as unknown;
  const resume = interrupts.length > 0 && JSON.stringify(resumeValue(interrupts, checkpoint_ns !== ''));
  const configurable = resume
    ? { thread_id }
    : { thread_id, checkpoint_ns, checkpoint_id, ...(checkpoint_ns && { checkpoint_map }) };
  const config = JSON.stringify({ configurable }, null, 2);
  // Only Python writes MessagePack, and neither language can continue a thread of the other.
  if ([body, ...listAt(body, 'values')].some((value) => textAt(value, 'type') === 'msgpack'))
    return {
      language: 'Python',
      text: resume
        ? `from langgraph.types import Command\n\nconfig = ${config}\ngraph.invoke(Command(resume=${resume}), config)`
        : `config = ${config}\ngraph.invoke(None, config)`,
    };
  return {
    language: 'TypeScript',
    text: resume
      ? `import { Command } from "@langchain/langgraph";\n\nconst config = ${config};\nawait graph.invoke(new Command({ resume: ${resume} }), config);`
      : `const config = ${config};\nawait graph.invoke(null, config);`,
  };
}

/** LangGraph needs the ids if several interrupts wait, and a subgraph doesn't show those of other graphs. */
function resumeValue(interrupts: readonly Interrupt[], isSubgraph: boolean): unknown {
  const replies = interrupts.map(({ id, value }) => {
    const decisions = actionsOf(value).map(() => ({ type: 'approve' }));
    return [id, decisions.length > 0 ? { decisions } : 'yes'] as const;
  });
  const isByIds = (replies.length > 1 || isSubgraph) && replies.every(([id]) => id !== undefined);
  return isByIds ? Object.fromEntries(replies) : replies[0]?.[1];
}
