import type { RaftHeartbeat } from '../../../src/raft/messages.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'

/** Returns a leader's heartbeat for `to`, or an empty list if `to` is not its follower. */
export function heartbeatsFor(group: RaftGroup, to: ReplicaId): RaftHeartbeat[] {
  if (!group.followers.includes(to)) return []
  const { self: from, term, commit, startOffset } = group
  return [{ type: 'heartbeat', from, to, term, commit, startOffset }]
}
