import type { Mutable } from '../../src/base/mutable.ts'
import type { ReplicaId } from '../../src/base/replica-id.ts'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import type { GroupState, LocalReplica } from '../../src/raft/beats/beat.ts'
import type { RaftGroup } from '../../src/raft/group.ts'
import type { Message } from '../../src/raft/messages.ts'

/** A replica whose state a test sets. It follows whoever says that it leads in no older term, and writes down what else it is called for. */
export class FakeReplica implements LocalReplica {
  readonly topicId = ZERO_UUID
  readonly partition: number
  readonly group: Mutable<GroupState>
  /** The methods of the core that were called, with their first argument where that is a name. */
  readonly calls: string[] = []
  /** Is told of each change, as the owner of a core tells Heartbeats. */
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

  /** It is elected, or has committed something by now. */
  lead(role: 'elected' | 'leader' = 'leader'): void {
    const { self, voters } = this.group
    const followers = voters.current.filter((voter) => voter !== self)
    this.set({ role, leader: self, followers })
  }

  set(state: Partial<GroupState>): void {
    Object.assign(this.group, state)
    this.onChange()
  }

  commitTo(offset: number): void {
    this.set({ commit: { ...this.group.commit, offset } })
  }

  call(work: (group: RaftGroup) => void): void {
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
    if (name === 'receive') {
      const { type, from, term } = argument as Message
      this.calls.push(type)
      if (type === 'heartbeat' && term >= group.term)
        Object.assign(group, { role: 'follower', leader: from, term })
      return
    }
    this.calls.push(typeof argument === 'string' ? `${name} ${argument}` : name)
    if (name === 'stepDown') Object.assign(group, { role: 'follower', leader: null, followers: [] })
    if (name === 'stand') Object.assign(group, { role: 'pre-candidate', leader: null })
  }
}
