import { WorkMeter } from '../assignors/assignor.ts'
import { leaveGroup } from '../classic/membership.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { ClassicCommand, LeaveCommand, LeaveReply } from '../group-types.ts'
import { GroupType } from '../heartbeat/group-type.ts'
import { heartbeatClassicMember, joinClassicMember, syncClassicMember } from './classic-members.ts'
import { ConsumerGroupState } from './consumer-group-state.ts'
import { CONSUMER_RECORDS, type ConsumerMember } from './consumer-records.ts'
import { tryDowngrade } from './migration.ts'

/** A group that uses the consumer rebalance protocol (KIP-848). */
export class ConsumerGroup extends ConsumerGroupState {
  readonly type: GroupType = CONSUMER_GROUP

  override removeMembers(
    members: readonly ConsumerMember[],
    decision: GroupDecisionBuilder,
    increase?: number,
  ): void {
    this.confirmCatalog(decision)
    for (const { id } of members) this.writeMemberTombstones(id, decision)
    if (!tryDowngrade(this, false, decision)) this.raiseEpoch(decision, increase)
  }

  override handleClassic(
    command: ClassicCommand,
    requestId: number,
    decision: GroupDecisionBuilder,
  ): boolean {
    if (command.kind === 'leave') this.#leave(command, requestId, [], decision)
    else if (this.members.size === 0) return super.handleClassic(command, requestId, decision)
    else if (command.kind === 'join') decision.reply(requestId, joinClassicMember(this, command, decision))
    else if (command.kind === 'sync') decision.reply(requestId, syncClassicMember(this, command, decision))
    else
      decision.reply(requestId, { kind: 'heartbeat', error: heartbeatClassicMember(this, command, decision) })
    return true
  }

  /** Handles LeaveGroup, with which admin clients remove members. A long list takes several decisions. */
  #leave(
    command: LeaveCommand,
    requestId: number,
    results: LeaveReply['members'][number][],
    decision: GroupDecisionBuilder,
  ): void {
    const work = new WorkMeter()
    const leaving = new Set<ConsumerMember>()
    while (results.length < command.members.length) {
      const identity = command.members[results.length]!
      const found = this.findMember(identity)
      const isError = typeof found === 'string'
      results.push({ ...identity, error: isError ? found : 'NONE' })
      if (!isError) leaving.add(found)
      if (work.spend(isError ? 1 : this.removalWork(found))) break
    }
    if (leaving.size > 0) this.removeMembers([...leaving], decision)
    // After a downgrade, the remaining members are in the classic group.
    if (this.entry.type === 'classic') {
      const rest = { ...command, members: command.members.slice(results.length) }
      for (const result of leaveGroup(this.entry, rest, decision).members) results.push(result)
    }
    if (results.length === command.members.length)
      decision.reply(requestId, { kind: 'leave', error: 'NONE', members: results })
    else
      decision.schedule(`leave-${requestId}`, this.id, 0, (next) =>
        this.#leave(command, requestId, results, next),
      )
  }
}

export const CONSUMER_GROUP = new GroupType('consumer', CONSUMER_RECORDS, (group) => new ConsumerGroup(group))
