import { cleanVariables } from './environment';

test('variables of clients and libraries lose their quotes and CR, and others stay as they are', () => {
  const others = { CLUSTER_SECRET: '"a"', DATA_DIR: 'data\r', PS1: '$ ' };
  const environment = { AGENTSTATE_TOKEN: '"a.b.c"\r', AWS_REGION: 'eu-west-1\r', ...others };
  cleanVariables(environment);
  expect(environment).toEqual({ AGENTSTATE_TOKEN: 'a.b.c', AWS_REGION: 'eu-west-1', ...others });
});
