import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { ErasuresController } from './erasures.controller';

@Module({ imports: [WritesModule], controllers: [ErasuresController] })
export class ErasuresModule {}
