// The questions and the error that follow the messages of a chat.
import { AlertIcon, QuestionIcon } from '@primer/octicons-react';
import type { ReactNode } from 'react';
import { causeOf } from '../values/cause';
import { count } from '../values/format';
import { isRecord } from '../values/json';
import { JsonTree } from '../values/json-tree';
import { textAt } from './fields';
import { Markdown } from './markdown';
import type { Transcript } from './transcript';

const QUESTIONS = 20;
/** A longer error shows its cause first. */
const SHORT_CHARACTERS = 500;
/** Of a very long error, this much of the beginning and of the end is shown. */
const END_CHARACTERS = 10_000;

export function Outcome({ questions = [], error }: Pick<Transcript, 'questions' | 'error'>): ReactNode {
  return (
    <div className="turn outcome stack">
      {questions.slice(0, QUESTIONS).map(({ value }, index) => (
        <section key={index} className="callout question" aria-label="Question">
          <h3 className="row">
            <QuestionIcon /> Waiting for input
          </h3>
          <Question value={value} />
        </section>
      ))}
      {questions.length > QUESTIONS && (
        <small>The download has {questions.length - QUESTIONS} more questions.</small>
      )}
      {error !== undefined && <Failure error={error} />}
    </div>
  );
}

/** `isSettled`: another run has taken its place. */
export function Failure({ error, isSettled }: { error: string; isSettled?: boolean }): ReactNode {
  const isCut = error.length > 2 * END_CHARACTERS;
  return (
    <section className={isSettled ? 'callout settled' : 'callout failure'} aria-label="Error">
      <h3 className="row">
        <AlertIcon /> Failed
      </h3>
      {error.length <= SHORT_CHARACTERS ? (
        <pre>{error}</pre>
      ) : (
        <>
          <pre className="cause">{causeOf(error)}</pre>
          <details className="traceback">
            <summary>Full error, {count(error.trim().split('\n').length, 'line')}</summary>
            <pre>
              {isCut ? `${error.slice(0, END_CHARACTERS)}\n…\n${error.slice(-END_CHARACTERS)}` : error}
            </pre>
          </details>
        </>
      )}
    </section>
  );
}

/** Applications often put the wording of a question into a field of an object. */
export function Question({ value }: { value: unknown }): ReactNode {
  if (typeof value === 'string') return <Markdown text={value} />;
  const key = ['question', 'message', 'prompt', 'description'].find((name) => textAt(value, name));
  if (!key || !isRecord(value)) return <JsonTree value={value} />;
  const { [key]: text, ...rest } = value;
  return (
    <>
      <Markdown text={text as string} />
      {Object.keys(rest).length > 0 && <JsonTree value={rest} />}
    </>
  );
}
