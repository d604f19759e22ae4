import { CheckIcon, QuestionIcon, SkipIcon, XIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import { AlreadyAnsweredError, type Client, parseJson, type RunAnswer, type RunQuestion } from '#client';
import { useSession } from '../../api/session';
import { preview } from '../../values/json';
import { Author } from '../../values/labels';
import { useWrite, WriteDialog } from '../../widgets/dialogs';
import { Problem } from '../../widgets/notices';
import { Question } from '../outcome';
import { type StoredRun, timeAt } from './stored-run';
import { Until } from './waits';

/** The parts of a run that both its object and a list have. */
export interface AskingRun extends Pick<StoredRun, 'answers' | 'timedOut' | 'isFinished'> {
  readonly body: Pick<StoredRun['body'], 'id' | 'questions'>;
}

interface Props {
  readonly ns: string;
  readonly run: AskingRun;
  readonly question: RunQuestion;
  /** The title. Default: the state of the question. */
  readonly children?: ReactNode;
}

/** A question of a run with its controls. It keeps its size after the answer, so that no other button moves under the pointer. */
export function QuestionCard({ ns, run, question, children }: Props): ReactNode {
  const { id, data } = question;
  const until = timeAt(question, 'until');
  const answer = run.answers.find((one) => one.id === id);
  const { may } = useSession();
  const mayAnswer = may('ANSWER', ns) || may('PUT', ns);
  const [isWriting, setIsWriting] = useState(false);
  const send = (client: Client, value: unknown): Promise<unknown> =>
    client.runs(ns).answer(run.body.id, id, value).catch(explainSecondAnswer);
  const { mutate, error, isPending, isSuccess } = useWrite(send);
  const isOpen = run.body.questions.some((one) => one.id === id);
  const disabled = !mayAnswer || isPending || isSuccess;
  return (
    <section className={isOpen ? 'callout question' : 'callout settled'} aria-label="Question">
      {children ?? (
        <h3 className="row">
          <QuestionIcon /> {isOpen ? 'Waiting for input' : answer ? 'Answered' : 'Not answered'}
        </h3>
      )}
      <Question value={data} />
      <div className="row wrap controls">
        {isOpen ? (
          <>
            <button
              className="primary"
              disabled={disabled}
              onClick={({ detail }) => detail > 1 || mutate(true)}
            >
              Approve
            </button>
            <button disabled={disabled} onClick={({ detail }) => detail > 1 || mutate(false)}>
              Deny
            </button>
            <button disabled={disabled} onClick={() => setIsWriting(true)}>
              Answer…
            </button>
            {until !== undefined && (
              <small>
                Open <Until ts={until} />
              </small>
            )}
            {!mayAnswer && <small>Answering needs a token with ANSWER or PUT.</small>}
          </>
        ) : (
          <Verdict answer={answer} reason={reasonOf(run, id)} />
        )}
      </div>
      <Problem error={error} />
      {isWriting && <AnswerDialog send={send} onClose={() => setIsWriting(false)} />}
    </section>
  );
}

function explainSecondAnswer(error: unknown): never {
  if (!(error instanceof AlreadyAnsweredError)) throw error;
  throw new Error(`Already answered by ${error.by ?? 'another client'}. Only the first answer counts.`);
}

/** The reason why a question that is not open has no answer. */
function reasonOf({ timedOut, isFinished }: AskingRun, id: string): string {
  if (timedOut.some((one) => one.id === id)) return 'The question has timed out.';
  return isFinished ? 'The run has ended without an answer.' : 'The run no longer asks this question.';
}

function Verdict({ answer, reason }: { answer: RunAnswer | undefined; reason: string }): ReactNode {
  if (!answer)
    return (
      <p className="row muted" role="status">
        <SkipIcon /> {reason}
      </p>
    );
  const { value, by } = answer;
  return (
    <p className="row wrap" role="status">
      {value === false ? <XIcon className="denied" /> : <CheckIcon className="approved" />}
      {typeof value === 'boolean' ? (value ? 'Approved' : 'Denied') : `Answered ${preview(value, 200)}`}
      {by !== null && (
        <>
          {' by '}
          <Author name={by} />
        </>
      )}
    </p>
  );
}

function AnswerDialog({
  send,
  onClose,
}: {
  send: (client: Client, value: unknown) => Promise<unknown>;
  onClose: () => void;
}): ReactNode {
  const [text, setText] = useState('');
  const [isJson, setIsJson] = useState(false);
  const write = async (client: Client): Promise<unknown> =>
    send(client, isJson ? parseJson(text, true) : text);
  return (
    <WriteDialog title="Answer the question" verb="Send" write={write} onClose={onClose}>
      <textarea
        aria-label="Answer"
        rows={5}
        required
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
      <label className="choice">
        <input type="checkbox" checked={isJson} onChange={({ target }) => setIsJson(target.checked)} />
        Send as JSON
      </label>
    </WriteDialog>
  );
}
