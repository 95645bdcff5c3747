import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Log } from '../../storage/log/log.ts'

/**
 * Gives an imported log its replica ID, and makes that replica the only voter. Other logs are not changed.
 */
export function assignSoleVoter({ replica }: Log, self: ReplicaId): void {
  const last = replica.marks.last()
  if (last.voters.length === 0 && last.term >= 0 && replica.damage === null)
    replica.appendMark({ ...last, minor: last.minor + 1, startOffset: replica.endOffset, voters: [self] })
  if (replica.id === '' && replica.marks.last().voters.includes(self)) replica.assignId(self)
}
