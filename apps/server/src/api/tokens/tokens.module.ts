import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { TokenController } from './token.controller';

@Module({ imports: [AuthModule], controllers: [TokenController] })
export class TokensModule {}
