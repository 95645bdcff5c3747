import type { Mutable } from '../../../src/base/mutable.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { LocalReplica, RaftGroupStatus } from '../../../src/raft/heartbeats/coalesced-heartbeat.ts'
import type { RaftMessage } from '../../../src/raft/messages.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'

/**
 * A replica whose Raft state the test sets. It follows the sender of any heartbeat with a current or newer
 * term, and records all calls.
 */
export class FakeReplica implements LocalReplica {
  readonly topicId = ZERO_UUID
  readonly partition: number
  readonly group: Mutable<RaftGroupStatus>
  /** The Raft methods called so far, each with its first argument if that is a string. */
  readonly calls: string[] = []
  /** Called after each change, as a real replica notifies `HeartbeatManager`. */
  onChange: () => void = () => {}

  constructor(self: ReplicaId, partition = 0, voters: readonly ReplicaId[] = ['1', '2', '3']) {
    this.partition = partition
    this.group = {
      self,
      role: 'follower',
      term: 1,
      leader: null,
      voters: { current: voters, old: null },
      commit: { term: 1, minor: 0, offset: 0 },
      startOffset: 0,
      followers: [],
      isPersisted: true,
    }
  }

  /** Becomes leader: `elected` before the first commit of its term, `leader` after it. */
  lead(role: 'elected' | 'leader' = 'leader'): void {
    const { self, voters } = this.group
    const followers = voters.current.filter((voter) => voter !== self)
    this.set({ role, leader: self, followers })
  }

  set(state: Partial<RaftGroupStatus>): void {
    Object.assign(this.group, state)
    this.onChange()
  }

  commitTo(offset: number): void {
    this.set({ commit: { ...this.group.commit, offset } })
  }

  withGroup(work: (group: RaftGroup) => void): void {
    const core = new Proxy({} as RaftGroup, {
      get:
        (_target, name) =>
        (argument: unknown): void =>
          this.#called(String(name), argument),
    })
    work(core)
    this.onChange()
  }

  #called(name: string, argument: unknown): void {
    const { group } = this
    if (name === 'step') {
      const { type, from, term } = argument as RaftMessage
      this.calls.push(type)
      if (type === 'heartbeat' && term >= group.term)
        Object.assign(group, { role: 'follower', leader: from, term })
      return
    }
    this.calls.push(typeof argument === 'string' ? `${name} ${argument}` : name)
    if (name === 'stepDown') Object.assign(group, { role: 'follower', leader: null, followers: [] })
    if (name === 'campaign') Object.assign(group, { role: 'pre-candidate', leader: null })
  }
}
