import { ApiProperty } from '@nestjs/swagger';
import type { RunSummary } from '#replication';
import { formatTime } from '#state-machine';

const COUNT = { type: 'integer', example: 0 } as const;

class OpenCountsView {
  @ApiProperty({
    ...COUNT,
    description: 'Runs that wait for a worker, a retry, or an earlier run of their thread',
  })
  queued!: number;

  @ApiProperty(COUNT)
  running!: number;

  @ApiProperty(COUNT)
  waiting!: number;

  @ApiProperty({
    ...COUNT,
    description: 'Queued runs that are delayed, sleep or wait for children; not part of queued',
  })
  paused!: number;

  @ApiProperty(COUNT)
  failed!: number;
}

class CountsView extends OpenCountsView {
  @ApiProperty(COUNT)
  done!: number;

  @ApiProperty(COUNT)
  stopped!: number;

  @ApiProperty({ ...COUNT, description: 'Failed runs that have a successor; not part of failed' })
  retried!: number;
}

class AgentRunsView extends OpenCountsView {
  @ApiProperty({ example: 't/eu/acme' })
  namespace!: string;

  @ApiProperty({ type: String, nullable: true, example: 'chat' })
  agent!: string | null;

  @ApiProperty({
    type: String,
    format: 'date-time',
    nullable: true,
    example: null,
    description: 'The time since which the oldest of these runs waits for a worker',
  })
  oldest_due_at!: string | null;

  @ApiProperty({
    type: 'integer',
    nullable: true,
    example: null,
    description: 'The setting of the namespace',
  })
  max_running!: number | null;
}

export class RunSummaryView {
  @ApiProperty({ type: CountsView })
  counts!: CountsView;

  @ApiProperty({
    type: [AgentRunsView],
    description:
      'Each namespace and agent with unfinished or failed runs: the oldest backlog first, then the most failures',
  })
  agents!: readonly AgentRunsView[];

  @ApiProperty({ ...COUNT, description: 'The number of items that the limit has cut off' })
  more_agents!: number;
}

export function summaryOf(
  { counts, agents }: RunSummary,
  limit: number,
  maxRunningOf: (ns: string) => number | undefined,
): RunSummaryView {
  return {
    counts,
    agents: agents
      .slice(0, limit)
      .map(({ ns, agent, dueMs, counts: { queued, running, waiting, paused, failed } }) => ({
        namespace: ns,
        agent,
        queued,
        running,
        waiting,
        paused,
        failed,
        oldest_due_at: dueMs === undefined ? null : formatTime(dueMs),
        max_running: maxRunningOf(ns) ?? null,
      })),
    more_agents: Math.max(0, agents.length - limit),
  };
}
