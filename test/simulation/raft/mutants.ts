import { type Edit, edit, type Mutant } from '../../harness/mutant.ts'

const GROUP = 'src/raft/raft-group.js'
const LEADERSHIP = 'src/raft/leader-state.js'
const VOTING = 'src/raft/voting.js'
const QUORUM = 'src/raft/quorum.js'

/** Disables the assertions of the Raft core, so that only a violated invariant can reveal a mutant. */
const DISABLE_ASSERTIONS = edit('src/base/assert.js', 'if (!condition)', 'if (false)')

/** Stops candidates from waiting for the replica with the longest log, which would usually win. */
const SKIP_LONGEST_LOG_WAIT = edit(
  GROUP,
  'if (betterCandidate === null || role.deferredTicks > 0)',
  'if (true)',
)

/**
 * A mutation that makes an intact Raft replica vote by its log alone, ignoring the highest position that it
 * may have acknowledged (its durability claim).
 */
const WITHOUT_CLAIMS = edit(
  VOTING,
  'if (claim !== null && comparePositions(position, claim) < 0)',
  'if (claim !== null && comparePositions(endPosition(log), claim) < 0)',
)

const UP_TO_DATE_CHECK = 'return comparePositions(position, endPosition(log)) >= 0;'

const mutant = (name: string, ...edits: readonly Edit[]): Mutant => ({
  name,
  edits: [DISABLE_ASSERTIONS, ...edits],
})

/**
 * Each mutant removes one rule of Raft or of term marks, along with any safeguard that would mask the bug.
 */
export const CORE_MUTANTS: readonly Mutant[] = [
  mutant(
    'membership changes overlap',
    edit(LEADERSHIP, 'if (oldVoters !== null || !isMarkCommitted(last, commit))', 'if (false)'),
  ),
  mutant(
    'a membership change skips joint consensus',
    edit(LEADERSHIP, 'voters, oldVoters: previousVoters }', 'voters, oldVoters: null }'),
  ),
  mutant(
    'joint consensus requires only the new voters',
    edit(QUORUM, '&& (voters.old === null || isMajority(voters.old, agrees))', ''),
    edit(QUORUM, 'if (voters.old === null || current === null)', 'if (true)'),
  ),
  mutant(
    'joint consensus ends before it is committed',
    edit(LEADERSHIP, 'if (oldVoters === null || !isMarkCommitted(last, commit))', 'if (oldVoters === null)'),
  ),
  mutant(
    'one of two voters decides alone while the other is only offline',
    edit(
      GROUP,
      'electionVotersOf(this.voters, this.#isPermanentlyRemoved)',
      'electionVotersOf(this.voters, (voter) => voter !== this.self)',
    ),
  ),
  mutant(
    'a damaged voter trusts one of three voters to have a complete log',
    edit(QUORUM, 'voters.length <= 2', 'voters.length <= 3'),
  ),
  mutant(
    'a damaged voter elects a required candidate whose configuration may be stale',
    edit(VOTING, 'hasAllCommitted || term === position.term', 'true'),
  ),
  mutant(
    'a replica with an unreadable log votes for any candidate',
    edit(
      VOTING,
      '(isDamaged || log.hasUnreadableEntries) && isCandidateComplete',
      '(log.hasUnreadableEntries || (isDamaged && isCandidateComplete))',
    ),
  ),
  mutant(
    'an unfinished membership change is assumed to be known to all voters',
    edit(VOTING, '(isRequiredVoter && isConfigInEffect)', '(isRequiredVoter)'),
  ),
  mutant(
    'a damaged voter is not notified that a candidate log is confirmed complete',
    edit(GROUP, 'role.votes.takeVotersToRetry(this.#electionVoters)', '[]'),
  ),
  mutant(
    'only the new voters confirm that a candidate log is complete',
    edit(QUORUM, ' && (old === null || !isMajority(old, disagrees))', ''),
  ),
  mutant(
    'only the old voters confirm that a candidate log is complete',
    edit(
      QUORUM,
      '!isMajority(current, disagrees) && (old === null || !isMajority(old, disagrees))',
      '!isMajority(old ?? current, disagrees)',
    ),
  ),
  mutant(
    'a permanently lost voter is excluded from voter sets of any size',
    edit(QUORUM, 'set.length === 2 ?', 'true ?'),
  ),
  mutant(
    'a delayed append truncates later entries',
    edit(
      'src/raft/log-matching.js',
      'if (count === entries.length)\n        return { matched, change: null };',
      'if (count === entries.length && offset === endOffset)\n        return { matched, change: null };',
    ),
  ),
  mutant(
    'voting compares offsets only',
    edit(VOTING, UP_TO_DATE_CHECK, 'return position.offset >= log.endOffset;'),
    WITHOUT_CLAIMS,
  ),
  mutant(
    'voting compares last batches and ignores empty terms',
    edit(
      VOTING,
      UP_TO_DATE_CHECK,
      'const { marks, endOffset: offset } = log; return comparePositions(position, { term: marks.termAt(offset - 1), minor: 0, offset }) >= 0;',
    ),
    WITHOUT_CLAIMS,
  ),
  mutant(
    'a vote is sent before it is durable',
    edit(
      GROUP,
      'if (this.#isPersisted)\n                    this.#sendVoteResponse',
      'if (true)\n                    this.#sendVoteResponse',
    ),
  ),
  mutant(
    'entries of an earlier term are committed by counting replicas',
    edit(GROUP, 'quorumMatch.term === this.term &&', ''),
    SKIP_LONGEST_LOG_WAIT,
  ),
  mutant(
    'a damaged replica ignores its durability claim when voting',
    edit(VOTING, 'if (claim !== null && comparePositions(position, claim) < 0)', 'if (false)'),
  ),
  mutant(
    'a damaged replica campaigns with an incomplete log',
    edit(GROUP, '&& !hasLostAckedEntries(this.#log)', ''),
  ),
  mutant(
    'commit compares offsets only, before a majority has the term mark',
    edit(
      QUORUM,
      'return positions[majority - 1];',
      'return { ...positions[0], offset: positions.map(({ offset }) => offset).sort((a, b) => b - a)[majority - 1] };',
    ),
    SKIP_LONGEST_LOG_WAIT,
  ),
]

/** Deliberate Raft bugs. Each removes a rule that makes it safe to forget terms without records (ADR 41). */
export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'a follower expects its leader to have every committed empty term',
    edits: [edit('src/raft/replicated-log.js', '|| marks.isReelection(index)', '')],
  },
]
