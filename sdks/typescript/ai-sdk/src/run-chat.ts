// The worker: answers the message of one run.
import type { Client, RunContext, RunHandler, WorkerRunContext } from '@agentstate/client';
import { CallOrder, checkedPolicy } from '@agentstate/client/session-log';
import type { ToolSet, UIMessage, UIMessageChunk } from 'ai';
import { answerOf, chunksOf, isBoundary } from './chunks.js';
import { type Files, isFilePart, unpacked } from './files.js';
import { type Ending, History, isLast } from './history.js';
import { joinedIn, lastReplyOf, repliesOf } from './joined.js';
import { questionsOf } from './questions.js';
import {
  type AnswerOptions,
  type ChatAgent,
  isInRound,
  Round,
  type RoundFailure,
  roundsIn,
  type RunChatOptions,
  toolsOf,
} from './round.js';
import { Steering } from './steering.js';
import { answerIdOf, type ChatInput, type ChatOutput, isChatInput, messagesOf, type Turn } from './turns.js';
import { Work } from './work.js';

type Answer<Tools extends ToolSet = ToolSet> = AnswerOptions<Tools> | ChatAgent;
type ChatContext = WorkerRunContext<ChatInput>;

/**
 * Returns a handler for `runs.serve`, which answers the messages of a `chatRoute` with `streamText`. `answer` has the
 * options of `streamText`, is a `ToolLoopAgent`, or returns either for a run, whose `thread` is the id of the chat. The
 * chat is in the namespace of the run, so one handler serves all tenants of a pool.
 */
export function runChat<Tools extends ToolSet, Context = unknown>(
  client: Client,
  answer: Answer<Tools> | ((run: RunContext<ChatInput<Context>>) => Answer<Tools> | Promise<Answer<Tools>>),
  options: RunChatOptions = {},
): RunHandler<unknown, ChatOutput> {
  checkedPolicy(options.retry);
  if (![undefined, false, true, 'decline'].includes(options.steering))
    throw new TypeError(`steering is ${JSON.stringify(options.steering)}; use true, false or 'decline'`);
  return async (run) => {
    const { input } = run;
    if (!isChatInput(input))
      throw new TypeError('the input has no message of a user; send it with chatRoute');
    const shown = { value: { ...input, message: unpacked(input.message) } };
    const context = Object.create(run, { input: shown }) as RunContext<ChatInput<Context>>;
    const answerFor = async (): Promise<Answer> =>
      (typeof answer === 'function' ? await answer(context) : answer) as Answer;
    return run.hold(() => answerTurn(client, run as ChatContext, answerFor, options));
  };
}

async function answerTurn(
  client: Client,
  run: ChatContext,
  answerFor: () => Promise<Answer>,
  options: RunChatOptions,
): Promise<ChatOutput> {
  const history = new History(client, run.namespace, run.thread, run.lease);
  const files = history.files(run.input.ttlMinutes);
  const { head, pending, taken } = await history.read();
  const own = pending.find(({ id }) => id === run.id);
  // An earlier attempt has stored the whole turn.
  if (!own) return { error: head?.error };
  const chunks = (): UIMessageChunk[] => chunksOf(run.output);
  const work = new Work(run);
  // A wait can end while the answer before it is being stored.
  const order = new CallOrder();
  let hasEnded = false;
  const store = (state: 'answering' | 'waiting' | Ending): ReturnType<History['store']> => {
    hasEnded ||= typeof state === 'object';
    return order.run(run.id, () =>
      history.store({ ...own, offset: run.output.at(-1)?.offset }, chunks(), state),
    );
  };
  const storeTurns = (): Promise<unknown> => work.hold(async () => !hasEnded && store('answering'));
  const isSteered = options.steering && run.canReceive;
  const steering = isSteered ? new Steering(run, options.steering === 'decline', storeTurns) : undefined;
  // While a tool waits, a page that loads the chat shows the answer so far.
  const beforeIdle = async (): Promise<unknown> => !hasEnded && isInRound(chunks()) && store('answering');
  const respond = async (): Promise<ChatOutput> => {
    // A successor has the output of the failed run.
    const hasBegun = isLast(own, head) || (Boolean(own.continues) && run.output.length > 0);
    await run.resume(run.output.slice(0, hasBegun ? chunks().findLastIndex(isKeptEnd) + 1 : 0));
    if (!hasBegun) await emitKeptSteps(run, files);
    const turns = await store('answering');
    const ownTurn = turns.length - repliesOf(chunks()).length;
    const earlier = [...messagesOf(turns.slice(0, ownTurn)), (turns[ownTurn] as Turn)[0]];
    const withoutFiles = new Set(head?.withoutFiles?.filter((id) => id !== earlier.at(-1)?.id));
    const messagesSoFar = (): UIMessage[] => [
      ...earlier,
      ...repliesOf(chunks(), steering?.taken).flatMap(({ to }) => to?.message ?? []),
    ];
    const answer = await answerFor();
    const round: StreamRound = (omitted) =>
      new Round(run, work, files, answer, options, steering).stream(earlier, omitted);
    let failure: RoundFailure | undefined;
    while (!failure) {
      if (!isInRound(chunks()) && !(await prepareRound(run, answer, steering, () => store('waiting')))) break;
      failure = await avoidingRefusedFiles(run, round, messagesSoFar, withoutFiles);
    }
    const ending: Ending = {
      ...failure,
      withoutFiles: [...withoutFiles],
      taken: [...taken, ...(steering?.taken ?? [])],
    };
    await store(ending);
    return { error: failure?.error };
  };
  try {
    // During a shutdown, the recorder ends this hold before the next call of the model or of tools.
    return await work.root.hold(run, respond, beforeIdle);
  } catch (error) {
    if (run.isStopped) {
      // The response to a take may not have arrived.
      await store({ taken: await history.takenBy(own) });
      // Stores the queued messages that were stopped with this run.
      await history.read();
    } else if (run.isEnding && !run.signal.aborted && isInRound(chunks())) {
      // Until the next worker continues, a page that loads the chat shows the answer so far.
      await store('answering');
    }
    throw error;
  }
}

/** Waits for the responses that the next round needs, and emits them. Returns false if the answer is complete. */
async function prepareRound(
  run: ChatContext,
  answer: Answer,
  steering: Steering | undefined,
  beforeWait: () => Promise<unknown>,
): Promise<boolean> {
  const chunks = chunksOf(run.output);
  const last = lastReplyOf(chunks);
  const joinedId = last.to && answerIdOf(last.to.runId);
  const questions = questionsOf(await answerOf('', last.chunks), toolsOf(answer), joinedId);
  const round = roundsIn(chunks);
  if (questions.length === 0) return round === 0;
  if (questions.some(({ id }) => !run.answers.has(id))) await beforeWait();
  const ask = (): Promise<UIMessageChunk[]> =>
    Promise.all(questions.map(({ id, data, chunkOf }) => run.ask(id, data, { suspend: true }).then(chunkOf)));
  const responses = await (steering ? steering.unlessDeclined(round, questions, ask) : ask());
  await Promise.all(responses.map((chunk) => run.emit(chunk)));
  return true;
}

/** A takeover keeps the output up to the last such chunk. */
const isKeptEnd = (chunk: UIMessageChunk): boolean => isBoundary(chunk) || joinedIn(chunk) !== undefined;

/** A retry begins with the steps of the failed answer. */
async function emitKeptSteps(run: ChatContext, files: Files): Promise<void> {
  const text = run.input.keptSteps && (await files.get(run.input.keptSteps));
  if (!text) return;
  for (const chunk of JSON.parse(text) as UIMessageChunk[]) await run.emit(chunk, { wait: false });
  await run.flush();
}

type StreamRound = (withoutFiles: ReadonlySet<string>) => Promise<RoundFailure | undefined>;

/**
 * A provider refuses every request with a bad file, and doesn't name that file. If the round succeeds without the files of
 * earlier messages, those stay omitted. Otherwise, later answers omit the files of the last message.
 */
async function avoidingRefusedFiles(
  run: ChatContext,
  round: StreamRound,
  messagesSoFar: () => readonly UIMessage[],
  withoutFiles: Set<string>,
): Promise<RoundFailure | undefined> {
  const isRefused = (failure: RoundFailure | undefined): boolean => {
    const { name = '', statusCode = 0 } = Object(failure?.cause) as { name?: string; statusCode?: number };
    const isAboutInput =
      [400, 413, 415, 422].includes(statusCode) ||
      /Unsupported|Download|DataContent|InvalidCharacter/.test(name);
    return isAboutInput && chunksOf(run.output.slice(-1)).every(isKeptEnd);
  };
  let failure = await round(withoutFiles);
  if (!isRefused(failure)) return failure;
  const messages = messagesSoFar();
  const sent = messages.filter((one) => !withoutFiles.has(one.id) && unpacked(one).parts.some(isFilePart));
  const last = sent.at(-1) === messages.at(-1) ? sent.splice(-1) : [];
  if (sent.length > 0) failure = await round(new Set([...withoutFiles, ...sent.map(({ id }) => id)]));
  for (const { id } of isRefused(failure) ? last : failure ? [] : sent) withoutFiles.add(id);
  return failure;
}
