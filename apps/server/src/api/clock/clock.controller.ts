import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import { StateError } from '#contracts';
import type { Engine } from '#replication';
import { formatTime } from '#state-machine';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { Field, OptionalField } from '../requests/fields';
import { NoParameters } from '../requests/parameters';
import { millisecondsOf, type Seconds, seconds } from '../runs/runs.dto';

const WAIT_SECONDS_DEFAULT = 10;
const DURATION = seconds({ minimum: 0 });

class AdvanceDto {
  @Field(DURATION, { example: 86_400, description: 'The time to skip' })
  advance_seconds!: Seconds;

  @OptionalField(DURATION, {
    default: WAIT_SECONDS_DEFAULT,
    description: 'The longest wait for workers at each timer, in real time',
  })
  wait_seconds?: Seconds | null;
}

class ClockView {
  @ApiProperty({ example: '2027-01-04T09:00:00.000Z', description: 'The time of the node' })
  now!: string;
}

class AdvancedView extends ClockView {
  @ApiProperty({
    type: [String],
    required: false,
    example: ['run m1 in support with token 12'],
    description: 'The runs and queues that have outlasted wait_seconds, if there are any',
  })
  busy?: readonly string[];
}

@ApiTags('admin')
@Controller()
export class ClockController {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  @Route('GET /admin/clock', {
    capability: 'ADMIN',
    query: NoParameters,
    summary: 'Read the test clock. Needs TEST_CLOCK=true',
    response: ClockView,
    errors: ['not_found'],
  })
  read(): ClockView {
    return { now: formatTime(this.clock().nowMs()) };
  }

  @Route('POST /admin/clock', {
    capability: 'ADMIN',
    body: AdvanceDto,
    query: NoParameters,
    summary:
      'Advance the test clock from timer to timer, and wait for workers at each. Needs TEST_CLOCK=true',
    response: AdvancedView,
    errors: ['not_found'],
  })
  async advance({ body, bodySource }: HttpRequest<AdvanceDto>): Promise<AdvancedView> {
    const dropped = new AbortController();
    bodySource.whenDropped(() => dropped.abort());
    const busy = await this.clock().advance({
      skipMs: millisecondsOf(body.advance_seconds) ?? 0,
      waitMs: millisecondsOf(body.wait_seconds) ?? WAIT_SECONDS_DEFAULT * 1_000,
      signal: dropped.signal,
    });
    return { ...this.read(), ...(busy.length > 0 && { busy }) };
  }

  private clock(): NonNullable<Engine['testClock']> {
    if (this.engine.testClock) return this.engine.testClock;
    throw new StateError(
      'not_found',
      'This node has no test clock. Start a lone node in development mode with TEST_CLOCK=true.',
    );
  }
}
