import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import type { VoteRequest } from './messages.ts'
import { isNeeded } from './quorum.ts'
import { endPosition, isMarkCommitted, isOwing, type ReplicatedLog } from './replicated-log.ts'

/** The facts that a candidate tells of its log: see VoteRequest. `isVouchedFor`: as Candidacy tells it. */
export function claimsOf(
  { marks }: ReplicatedLog,
  commit: LogPosition,
  self: ReplicaId,
  isVouchedFor: boolean,
): Pick<VoteRequest, 'isComplete' | 'isNeeded'> {
  const last = marks.last()
  const isVital = isNeeded(last.voters, self)
  // A change that is under way has begun for all when its mark is committed. Before that others may lead without it.
  const isForAll = last.oldVoters === null || isMarkCommitted(last, commit)
  if (isVital && isForAll) return { isComplete: true, isNeeded: true }
  return { isComplete: isVouchedFor, isNeeded: isVital && !isVouchedFor }
}

/**
 * Whether the owner of `log` may vote for a candidate. Who is damaged votes for nobody who lacks what it once held (Alagappan et al., FAST '18), and
 * who is whole for nobody who lacks what it holds, unless that was not committed: so it is with a candidate that has all that was. Where both logs
 * were of one leader to the end, who is needed since the last mark that it has of that one has all too.
 */
export function deservesVote(
  request: VoteRequest,
  log: ReplicatedLog,
  isGone: (voter: ReplicaId) => boolean,
): boolean {
  const { position, isComplete } = request
  const { claim } = log
  const isDamaged = isOwing(log)
  const { term } = isDamaged ? claim! : endPosition(log)
  const hasAll = request.isNeeded
    ? isComplete || term === position.term
    : isComplete && (term <= position.term || !namesGone(log, position, isGone))
  if ((isDamaged || log.isStuck) && hasAll && !isGone(request.from)) return true
  if (claim !== null && comparePositions(position, claim) < 0) return false
  return comparePositions(position, endPosition(log)) >= 0
}

/**
 * Whether a voter of the marks from `position` on is gone. It may have been one of two, of which the other has led alone since: where its
 * directory is started all the same it vouches for what it can't know.
 */
function namesGone(
  { marks }: ReplicatedLog,
  position: LogPosition,
  isGone: (voter: ReplicaId) => boolean,
): boolean {
  for (let index = Math.max(0, marks.floor(position.term, position.minor)); index < marks.count; index++) {
    const { voters, oldVoters } = marks.at(index)
    if (voters.some(isGone) || oldVoters?.some(isGone)) return true
  }
  return false
}
