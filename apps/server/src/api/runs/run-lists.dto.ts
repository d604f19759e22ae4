import { LIMITS, RUN_STATUSES, type RunStatus } from '#contracts';
import { oneOf, OptionalField, wholeNumber } from '../requests/fields';
import { PageParameters, ReadParameters, TIME } from '../requests/parameters';
import { RUN_NAME } from './runs.dto';

export class ListRunsParameters extends PageParameters {
  @OptionalField(RUN_NAME, { example: 'thread-7', description: 'Not with a pattern' })
  thread?: string;

  @OptionalField(oneOf(RUN_STATUSES))
  status?: RunStatus;

  @OptionalField(RUN_NAME)
  agent?: string;

  @OptionalField(RUN_NAME, { description: 'Selects the children of this run. Not with a pattern' })
  parent?: string;

  @OptionalField(RUN_NAME, {
    description: 'Selects the messages that this run has taken. Not with a pattern',
  })
  taken_by?: string;

  @OptionalField(oneOf(['true']), { description: 'Selects all taken messages. Not with a pattern' })
  taken?: 'true';

  @OptionalField(RUN_NAME, {
    description: 'Selects the runs of this trigger, and their children. Not with a pattern',
  })
  trigger?: string;

  @OptionalField(TIME, { description: 'The last change of the runs is at or after this time (RFC 3339)' })
  since?: string;

  @OptionalField(TIME, { description: 'Their last change is before this time' })
  until?: string;

  @OptionalField(oneOf(['id', '-commit_seq']), {
    default: 'id',
    description: '-commit_seq: the run that changed last is first. A pattern has only this order',
  })
  order?: 'id' | '-commit_seq';
}

export class SummaryParameters extends ReadParameters {
  @OptionalField(wholeNumber(1, LIMITS.pageRows), { example: 100, description: 'The most items in agents' })
  limit?: number;
}
