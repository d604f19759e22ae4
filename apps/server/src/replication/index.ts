export { ENGINE, ReplicationModule } from './replication.module';
export { BackupLink } from './backup-link';
export { DerivedLink } from './derived-link';
