import { freePorts } from '../tools/launcher/free-ports';
import { Program } from '../tools/launcher/program';

/** Starts Redis with a sync before every response. */
export async function startRedis(folder: string): Promise<Program> {
  const [port = 0] = await freePorts(1);
  const options = {
    bind: '127.0.0.1',
    port,
    dir: folder,
    appendonly: 'yes',
    appendfsync: 'always',
    save: '',
  };
  const args = Object.entries(options).flatMap(([option, value]) => [`--${option}`, `${value}`]);
  return new Program('redis-server', args, { port }).started();
}
