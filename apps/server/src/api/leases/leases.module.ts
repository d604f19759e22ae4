import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { LeasesController } from './leases.controller';
import { LeasesService } from './leases.service';

@Module({ imports: [WritesModule], controllers: [LeasesController], providers: [LeasesService] })
export class LeasesModule {}
