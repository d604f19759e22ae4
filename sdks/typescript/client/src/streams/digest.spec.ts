import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { Sha256 } from './digest.js';

test('the digest of data in parts is that of Node', () => {
  const parts = fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 10 });
  fc.assert(
    fc.property(parts, (data) => {
      const digest = new Sha256();
      for (const part of data) digest.update(part);
      expect(digest.digest()).toBe(createHash('sha256').update(Buffer.concat(data)).digest('hex'));
    }),
    { seed: Number(process.env['PROPERTY_SEED'] ?? 1) },
  );
});
