import type { VoteRequest } from './messages.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import { isInEveryQuorum } from './quorum.ts'
import { endPosition, hasLostAckedEntries, isMarkCommitted, type ReplicatedLog } from './replicated-log.ts'

/**
 * Returns the `VoteRequest` flags with which a candidate asserts that it has all committed entries.
 * `isProvenByVotes` comes from `VoteTracker.isLogProvenComplete`.
 */
export function logCompletenessFlags(
  { marks }: ReplicatedLog,
  commit: LogPosition,
  self: ReplicaId,
  isProvenByVotes: boolean,
): Pick<VoteRequest, 'hasAllCommitted' | 'isInEveryQuorum'> {
  const last = marks.last()
  const isRequiredVoter = isInEveryQuorum(last.voters, self)
  // A joint configuration binds all replicas only once it is committed. Until then, a leader may be elected
  // without it.
  const isConfigInEffect = last.oldVoters === null || isMarkCommitted(last, commit)
  if (isRequiredVoter && isConfigInEffect) return { hasAllCommitted: true, isInEveryQuorum: true }
  return { hasAllCommitted: isProvenByVotes, isInEveryQuorum: isRequiredVoter && !isProvenByVotes }
}

/**
 * Returns whether the replica with `log` may vote for a candidate (Raft's election restriction). The
 * candidate's log must be at least as up to date as the voter's, including acknowledged entries that the
 * voter has lost (Alagappan et al., FAST '18).
 *
 * A voter with lost or unreadable entries makes an exception for a candidate known to have all committed
 * entries. That includes a candidate whose log ends in the same term as the voter's and that has been in
 * every quorum since its last term mark.
 */
export function canGrantVote(
  request: VoteRequest,
  log: ReplicatedLog,
  isPermanentlyRemoved: (voter: ReplicaId) => boolean,
): boolean {
  const { position, hasAllCommitted } = request
  const { claim } = log
  const isDamaged = hasLostAckedEntries(log)
  const { term } = isDamaged ? claim! : endPosition(log)
  const isCandidateComplete = request.isInEveryQuorum
    ? hasAllCommitted || term === position.term
    : hasAllCommitted && (term <= position.term || !hasRemovedVoterSince(log, position, isPermanentlyRemoved))
  if ((isDamaged || log.hasUnreadableEntries) && isCandidateComplete && !isPermanentlyRemoved(request.from))
    return true
  if (claim !== null && comparePositions(position, claim) < 0) return false
  return comparePositions(position, endPosition(log)) >= 0
}

/**
 * Returns whether any configuration from `position` on includes a permanently removed voter. If that was one
 * of two voters, the other may have committed alone since. Should the removed voter be started anyway, its
 * vote proves nothing about a candidate's log.
 */
function hasRemovedVoterSince(
  { marks }: ReplicatedLog,
  position: LogPosition,
  isPermanentlyRemoved: (voter: ReplicaId) => boolean,
): boolean {
  for (
    let index = Math.max(0, marks.floorIndex(position.term, position.minor));
    index < marks.count;
    index++
  ) {
    const { voters, oldVoters } = marks.at(index)
    if (voters.some(isPermanentlyRemoved) || oldVoters?.some(isPermanentlyRemoved)) return true
  }
  return false
}
