import type { Uuid } from '../../base/uuid.ts'
import { EMPTY_DECISION } from '../state-machine.ts'
import type { Inbox } from './inbox.ts'
import { partitionKey } from './outbox.ts'
import type { PartitionId } from './service-machine.ts'
import { internalDecision, type WrapperDecision } from './wrapper-command.ts'
import type { InternalEvent } from './wrapper-event.ts'

/**
 * How long progress may be kept in memory only. After a crash that work is repeated, which has no visible
 * effect.
 */
const COMMIT_INTERVAL_MS = 5_000
const TIMER_KEY = 'wrapper: commit-progress'

/**
 * Commits a service partition's progress in batches: the outbox records that were acknowledged, and the
 * offsets that were consumed.
 */
export class ProgressCommitter {
  readonly #inbox: Inbox
  readonly #acknowledged = new Map<string, { readonly target: PartitionId; readonly sequence: number }>()
  #isScheduled = false

  constructor(inbox: Inbox) {
    this.#inbox = inbox
  }

  onAcknowledged(target: PartitionId, sequence: number): void {
    this.#acknowledged.set(partitionKey(target), { target, sequence })
  }

  removeTopic(topicId: Uuid): void {
    for (const [key, { target }] of this.#acknowledged)
      if (target.topicId === topicId) this.#acknowledged.delete(key)
  }

  /**
   * Returns a decision that starts the commit timer, or an empty decision if the timer is already running.
   */
  schedule(): WrapperDecision<never, never, never> {
    if (this.#isScheduled) return EMPTY_DECISION
    this.#isScheduled = true
    return {
      ...EMPTY_DECISION,
      timers: [{ key: TIMER_KEY, delayMs: COMMIT_INTERVAL_MS, command: { kind: 'commit-progress' } }],
    }
  }

  onTimer(): WrapperDecision<never, never, never> {
    this.#isScheduled = false
    return this.commit()
  }

  commit(): WrapperDecision<never, never, never> {
    const events: InternalEvent[] = [...this.#inbox.positionEvents()]
    for (const { target, sequence } of this.#acknowledged.values())
      events.push({ kind: 'delivered', target, sequence })
    this.#acknowledged.clear()
    return internalDecision(events)
  }
}
