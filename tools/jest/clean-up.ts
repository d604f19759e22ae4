import { releasePorts } from '../launcher/free-ports';
import { killPrograms } from '../launcher/program';

// A test that times out does not run its own cleanup.
afterAll(() => {
  killPrograms();
  releasePorts();
});
