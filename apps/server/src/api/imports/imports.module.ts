import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { ImportsController } from './imports.controller';

@Module({ imports: [WritesModule], controllers: [ImportsController] })
export class ImportsModule {}
