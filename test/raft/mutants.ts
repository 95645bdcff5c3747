import { edit, type Mutant } from '../faults/mutants.ts'

const GROUP = 'src/raft/group.js'
const LEADERSHIP = 'src/raft/leadership.js'
const VOTING = 'src/raft/voting.js'
const QUORUM = 'src/raft/quorum.js'

/** The core watches itself too: without that only broken promises tell of a mutant. */
const UNWATCHED = edit('src/base/assert.js', 'if (!condition)', 'if (false)')

/** Nobody waits for the one with the longest log, who would mostly be elected. */
const IMPATIENT = edit(GROUP, 'if (longest === null || role.heldBack > 0)', 'if (true)')

/** A whole replica votes by what it has alone. */
const WITHOUT_CLAIMS = edit(
  VOTING,
  'if (claim !== null && comparePositions(position, claim) < 0)',
  'if (claim !== null && comparePositions(endPosition(log), claim) < 0)',
)

const LONGER = 'return comparePositions(position, endPosition(log)) >= 0;'

const mutant = (name: string, ...edits: Mutant['edits']): Mutant => ({ name, edits: [UNWATCHED, ...edits] })

/** Each takes out one rule of Raft, or one that marks without a width ask for, and what else would hide that. */
export const CORE_MUTANTS: readonly Mutant[] = [
  mutant(
    'voters change again while they change',
    edit(LEADERSHIP, 'if (oldVoters !== null || !isMarkCommitted(last, commit))', 'if (false)'),
  ),
  mutant(
    'voters are replaced in one step',
    edit(LEADERSHIP, 'voters, oldVoters: before }', 'voters, oldVoters: null }'),
  ),
  mutant(
    'of two sets of voters only the new one is asked',
    edit(QUORUM, '&& (voters.old === null || isMajority(voters.old, agrees))', ''),
    edit(QUORUM, 'if (voters.old === null || current === null)', 'if (true)'),
  ),
  mutant(
    'a change of voters ends before its beginning is committed',
    edit(LEADERSHIP, 'if (oldVoters === null || !isMarkCommitted(last, commit))', 'if (oldVoters === null)'),
  ),
  mutant(
    'of two voters one decides alone though the other is only away',
    edit(
      GROUP,
      'electorsOf(this.voters, this.#isGone)',
      'electorsOf(this.voters, (voter) => voter !== this.self)',
    ),
  ),
  mutant(
    'a damaged voter takes the word of one of three that its log has all',
    edit(QUORUM, 'voters.length <= 2', 'voters.length <= 3'),
  ),
  mutant(
    'a damaged voter elects who is needed, though others may have led since without the change that says so',
    edit(VOTING, 'isComplete || term === position.term', 'true'),
  ),
  mutant(
    'who holds what others cannot be sent votes for anybody',
    edit(VOTING, '(isDamaged || log.isStuck) && hasAll', '(log.isStuck || (isDamaged && hasAll))'),
  ),
  mutant(
    'a change of voters that is under way is taken to have begun for all',
    edit(VOTING, '(isVital && isForAll)', '(isVital)'),
  ),
  mutant(
    'a damaged voter is not told that others vouch for a candidate',
    edit(GROUP, 'role.candidacy.takeDoubters(this.#electors)', '[]'),
  ),
  mutant(
    'the new voters alone vouch for a candidate',
    edit(QUORUM, ' && (old === null || !isMajority(old, isOther))', ''),
  ),
  mutant(
    'the old voters alone vouch for a candidate',
    edit(
      QUORUM,
      '!isMajority(current, isOther) && (old === null || !isMajority(old, isOther))',
      '!isMajority(old ?? current, isOther)',
    ),
  ),
  mutant('a voter that is gone is left out of three as of two', edit(QUORUM, 'set.length === 2 ?', 'true ?')),
  mutant(
    'a late append cuts what came after it',
    edit(
      'src/raft/walk.js',
      'if (count === entries.length)\n        return { matched, change: null };',
      'if (count === entries.length && offset === endOffset)\n        return { matched, change: null };',
    ),
  ),
  mutant(
    'votes go by offset alone',
    edit(VOTING, LONGER, 'return position.offset >= log.endOffset;'),
    WITHOUT_CLAIMS,
  ),
  mutant(
    'votes go by the last batch: empty terms count for nothing',
    edit(
      VOTING,
      LONGER,
      'const { marks, endOffset: offset } = log; return comparePositions(position, { term: marks.termAt(offset - 1), minor: 0, offset }) >= 0;',
    ),
    WITHOUT_CLAIMS,
  ),
  mutant(
    'a vote leaves before it is on stable storage',
    edit(
      GROUP,
      'if (this.#isPersisted)\n                    this.#answerVote',
      'if (true)\n                    this.#answerVote',
    ),
  ),
  mutant(
    'what most hold is committed, though it is of an earlier term',
    edit(GROUP, 'held.term === this.term && ', ''),
    IMPATIENT,
  ),
  mutant(
    'a damaged replica votes for whoever has as much as it has left',
    edit(VOTING, 'if (claim !== null && comparePositions(position, claim) < 0)', 'if (false)'),
  ),
  mutant('a damaged replica stands with what it has left', edit(GROUP, '&& !isOwing(this.#log)', '')),
  mutant(
    'what is committed is counted by offset: a term counts before most have its mark',
    edit(
      QUORUM,
      'return known[needed - 1];',
      'return { ...known[0], offset: known.map(({ offset }) => offset).sort((a, b) => b - a)[needed - 1] };',
    ),
    IMPATIENT,
  ),
]

/** Each removes a rule that makes it safe to drop the marks of empty terms (ADR 41). */
export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'a follower expects its leader to have every committed empty term',
    edits: [edit('src/raft/replicated-log.js', '|| marks.isReelection(index)', '')],
  },
]
