import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';

// Goal: no route looks protected by a Nest guard that never runs. Method: decorate the compiled server, and start it.

const SERVER = path.join(__dirname, '../../dist/apps/server/src');
const scratch = new Scratch();
afterEach(() => scratch.clear());

test.each([
  ['UseGuards(enhancer)(...method)', 'DeletionsController.deleteAll has a Nest guard'],
  ['UseInterceptors(enhancer)(DeletionsController)', 'has a Nest interceptor'],
  ['Body(enhancer)(prototype, "deleteAll", 0)', 'has a Nest parameter decorator or pipe'],
  ['Module({ providers: [{ provide: "APP_PIPE", useValue: enhancer }] })(AppModule)', 'has a Nest pipe'],
  ['Module({})(AppModule); AppModule.prototype.configure = () => {}', 'has a Nest middleware'],
])('the server does not start with %s', async (decoration, message) => {
  const script = `const load = require('node:module').createRequire(${JSON.stringify(`${SERVER}/`)});
    const { AppModule } = load('./app.module');
    const { DeletionsController } = load('./api/deletions/deletions.controller');
    const { prototype } = DeletionsController;
    const method = [prototype, 'deleteAll', { value: prototype.deleteAll }];
    const enhancer = { canActivate() {}, intercept() {}, transform() {} };
    load('@nestjs/common').${decoration};
    load('./main');`;
  await expect(
    scratch.start({ dataDir: await scratch.folder(), command: [process.execPath, '--eval', script] }),
  ).rejects.toThrow(new RegExp(`"code":1.*${message}.*pipeline\\.ts`, 's'));
});
