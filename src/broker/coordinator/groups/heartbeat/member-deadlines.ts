import { WorkMeter } from '../assignors/assignor.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { HeartbeatMember } from './member.ts'

const TIMER = 'deadlines'

interface ExpiringGroup {
  readonly id: string
  readonly members: ReadonlyMap<string, HeartbeatMember>
  sessionTimeoutMs(member: HeartbeatMember, decision: GroupDecisionBuilder): number
  removalWork(member: HeartbeatMember): number
  removeMembers(members: readonly HeartbeatMember[], decision: GroupDecisionBuilder, increase: number): void
}

/**
 * Removes the members of one group whose session or rebalance timeout has expired. The group has one timer,
 * which a later deadline does not move, so an ordinary heartbeat only stores a number.
 */
export class MemberDeadlines {
  readonly #group: ExpiringGroup
  #dueMs = Number.POSITIVE_INFINITY

  constructor(group: ExpiringGroup) {
    this.#group = group
  }

  extendSession(member: HeartbeatMember, decision: GroupDecisionBuilder): void {
    member.sessionDeadlineMs = decision.context.monotonicMs + this.#group.sessionTimeoutMs(member, decision)
    this.#checkBy(member.sessionDeadlineMs, decision)
  }

  /** Starts the member's rebalance timeout if it has partitions to revoke, and otherwise stops it. */
  trackRevocation(member: HeartbeatMember, decision: GroupDecisionBuilder): void {
    if (member.current.revoking.size > 0) this.startRebalanceTimeout(member, decision)
    else member.rebalanceDeadlineMs = Number.POSITIVE_INFINITY
  }

  startRebalanceTimeout(member: HeartbeatMember, decision: GroupDecisionBuilder): void {
    member.rebalanceDeadlineMs = decision.context.monotonicMs + (member.metadata.rebalanceTimeoutMs ?? 0)
    this.#checkBy(member.rebalanceDeadlineMs, decision)
  }

  cancel(decision: GroupDecisionBuilder): void {
    decision.clearTimer(`${TIMER}/${this.#group.id}`)
  }

  #checkBy(dueMs: number, decision: GroupDecisionBuilder): void {
    if (dueMs >= this.#dueMs) return
    this.#dueMs = dueMs
    decision.schedule(TIMER, this.#group.id, dueMs - decision.context.monotonicMs, (next) =>
      this.#expire(next),
    )
  }

  #expire(decision: GroupDecisionBuilder): void {
    const group = this.#group
    const work = new WorkMeter()
    const expired: HeartbeatMember[] = []
    let nextMs = Number.POSITIVE_INFINITY
    for (const member of group.members.values()) {
      const deadlineMs = Math.min(member.sessionDeadlineMs, member.rebalanceDeadlineMs)
      if (deadlineMs > decision.context.monotonicMs) {
        nextMs = Math.min(nextMs, deadlineMs)
        continue
      }
      expired.push(member)
      if (work.spend(group.removalWork(member))) {
        nextMs = deadlineMs
        break
      }
    }
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#checkBy(nextMs, decision)
    if (expired.length > 0) group.removeMembers(expired, decision, expired.length)
  }
}
