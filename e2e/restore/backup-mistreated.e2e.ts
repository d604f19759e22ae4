import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { MistreatedBackup } from '../launcher/restores/mistreated-backup';
import { INSTALL_TIMEOUT_MS, S3Server, s3Program } from '../launcher/services/s3-server';

const BUCKET = 'agentstate-backups';
/** Odd seeds use a folder, and even ones a bucket. */
const SEEDS = (process.env['BACKUP_SEEDS'] ?? '1,2').split(',').map(Number);
const TIMEOUT_MS = 900_000;

const scratch = new Scratch();
let s3: S3Server | undefined;
beforeAll(() => void s3Program(), INSTALL_TIMEOUT_MS);
afterEach(async () => {
  s3?.stop();
  await scratch.clear();
});

/** Goal and method: see {@link MistreatedBackup}. */
test.each(SEEDS)(
  'a mistreated backup restores its history, or fails (seed %i)',
  async (seed) => {
    const storage = await scratch.folder();
    if (seed % 2 === 1) return MistreatedBackup.run({ seed, scratch, from: storage, folder: storage });
    s3 = await S3Server.start(storage, BUCKET);
    const folder = path.join(storage, 'data', BUCKET, 'production');
    mkdirSync(folder);
    await MistreatedBackup.run({
      seed,
      scratch,
      from: `s3://${BUCKET}/production`,
      folder,
      environment: s3.environment,
    });
  },
  TIMEOUT_MS,
);
