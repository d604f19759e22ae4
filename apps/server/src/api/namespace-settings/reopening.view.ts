import { ApiProperty } from '@nestjs/swagger';

class PendingNameView {
  @ApiProperty({ description: 'A namespace or a pattern', example: 't/eu/*' })
  ns!: string;

  @ApiProperty({ example: 'It is still changing to the groups 6, 7.' })
  reason!: string;
}

export class ReopeningView {
  @ApiProperty({ type: [String], description: 'The namespaces and patterns that this request has reopened' })
  reopened!: readonly string[];

  @ApiProperty({
    type: [PendingNameView],
    description: 'The matching names that may not accept writes yet. Repeat the request until it is empty',
  })
  pending!: readonly PendingNameView[];
}
