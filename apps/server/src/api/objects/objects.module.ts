import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { ObjectsController } from './objects.controller';

@Module({ imports: [WritesModule], controllers: [ObjectsController] })
export class ObjectsModule {}
