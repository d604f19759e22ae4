import { commitSeq, groupId, memberId, type LogIndex, type Term } from '#contracts';
import type { NodeStatus } from '../protocol/node-status';
import { hasQuorum, isRemovalKept } from './removal';

/**
 * Goal: a removed member only deletes its replica once the others no longer need it. Method: a table of the nodes'
 * replicas: the applied index, the voters (`/` before those of the old configuration), and whether they survive a
 * crash.
 */
const GROUP = groupId(1);

/** `1: 7 1,2,3/1,2,3,4 kept`: member 1 has applied entry 7. */
function nodeStatus(line: string): NodeStatus {
  const [, member, applied, voters, outgoing, learners, kept] =
    /^(\d+): (\d+) ([\d,]*)(?:\/([\d,]+))?(?: \+([\d,]+))?( kept)?$/.exec(line) ?? [];
  const list = (text = '') => (text === '' ? [] : text.split(',').map((one) => memberId(Number(one))));
  return {
    member: memberId(Number(member)),
    region: 'local',
    forgetting: false,
    space: 'ok',
    replicas: [
      {
        group: GROUP,
        role: 'follower',
        leader: memberId(1),
        term: 2 as Term,
        commit: Number(applied) as LogIndex,
        applied: Number(applied) as LogIndex,
        commitSeq: commitSeq(1),
        configuration: {
          voters: list(voters),
          votersOutgoing: list(outgoing),
          learners: list(learners),
          learnersNext: [],
          autoLeave: false,
        },
        configurationKept: kept !== undefined,
        scrubbedTo: 0 as LogIndex,
        matches: [],
      },
    ],
  };
}

test.each<[string, boolean, string[]]>([
  ['a majority keeps it', true, ['1: 9 1,2,3 kept', '2: 9 1,2,3 kept', '4: 7 1,2,3/1,2,3,4']],
  ['a majority has applied it, but one may lose it', false, ['1: 9 1,2,3 kept', '2: 9 1,2,3']],
  ['only one voter keeps it', false, ['1: 9 1,2,3 kept', '2: 7 1,2,3/1,2,3,4 kept']],
  ['it is still under way', false, ['1: 7 1,2,3/1,2,3,4 kept', '2: 7 1,2,3/1,2,3,4 kept']],
  ['the member is a learner now', false, ['1: 9 1,2,3 +4 kept', '2: 9 1,2,3 +4 kept']],
  ['the member has joined again', false, ['1: 9 1,2,3 kept', '2: 9 1,2,3 kept', '3: 12 1,2,3 +4 kept']],
  ['those that keep it are no voters', false, ['1: 9 1,2,3 kept', '5: 9 1,2,3 kept', '6: 9 1,2,3 kept']],
  ['one replica has no configuration yet', false, ['1: 9 1,2,3 kept', '2: 0 ']],
  ['no node responds', false, []],
])('a removal is final if %s: %s', (_, expected, lines) => {
  expect(isRemovalKept(GROUP, memberId(4), lines.map(nodeStatus))).toBe(expected);
});

test('a learner is no voter any more', () => {
  const statuses = ['1: 9 1,2,3 +4 kept', '2: 9 1,2,3 +4 kept'].map(nodeStatus);
  expect(isRemovalKept(GROUP, memberId(4), statuses, 'voter')).toBe(true);
  const joint = ['1: 9 1,2,3/1,2,4 +4 kept', '2: 9 1,2,3/1,2,4 +4 kept'].map(nodeStatus);
  expect(isRemovalKept(GROUP, memberId(4), joint, 'voter')).toBe(false);
});

test.each<[string, boolean, string[]]>([
  ['a majority responds', true, ['1: 9 1,2,3', '2: 7 1,2,4']],
  ['one of two responds', false, ['1: 9 1,2', '3: 0 ']],
  ['a majority before the change is missing', false, ['1: 9 1,2,3/3,4,5', '2: 9 1,2,3/3,4,5', '3: 7 3,4,5']],
  ['no node responds', false, []],
])('there is a quorum if %s: %s', (_, expected, lines) => {
  expect(hasQuorum(GROUP, lines.map(nodeStatus))).toBe(expected);
});
