import type { Uuid } from '../../../base/uuid.ts'
import { EMPTY_DECISION } from '../../state-machine.ts'
import type { Inbox } from '../input/inbox.ts'
import { partitionKey } from '../output-buffer/output-buffer.ts'
import type { PartitionId } from '../service-machine.ts'
import { type AdapterDecision, internalDecision } from './adapter-command.ts'
import type { InternalEvent } from './adapter-event.ts'

/**
 * How long consumed offsets and output buffer acknowledgements may stay only in memory. After a crash that work is
 * repeated, with no visible effect.
 */
const COMMIT_INTERVAL_MS = 5_000

/** Batches the writes of progress that is safe to lose: consumed offsets and output buffer acknowledgements. */
export class ProgressCommitter {
  readonly #inbox: Inbox
  /** The latest acknowledgement of each target partition that is not in the log yet. */
  readonly #acknowledged = new Map<string, Extract<InternalEvent, { kind: 'delivered' }>>()
  #isCommitScheduled = false

  constructor(inbox: Inbox) {
    this.#inbox = inbox
  }

  onAcknowledged(target: PartitionId, sequence: number): void {
    this.#acknowledged.set(partitionKey(target), { kind: 'delivered', target, sequence })
  }

  onTopicDeleted(topicId: Uuid): void {
    // Sequences restart if a decision based on stale metadata writes to this topic again.
    for (const [key, { target }] of this.#acknowledged)
      if (target.topicId === topicId) this.#acknowledged.delete(key)
  }

  onTimer(): AdapterDecision<never, never, never> {
    this.#isCommitScheduled = false
    return this.commit()
  }

  scheduleCommit(): AdapterDecision<never, never, never> {
    if (this.#isCommitScheduled) return EMPTY_DECISION
    this.#isCommitScheduled = true
    const command = { kind: 'commit-progress' } as const
    return { ...EMPTY_DECISION, timers: [{ key: 'adapter: commit', delayMs: COMMIT_INTERVAL_MS, command }] }
  }

  /** Stores the consumed offsets and output buffer acknowledgements that are only in memory. */
  commit(): AdapterDecision<never, never, never> {
    const events = [...this.#inbox.positionEvents(), ...this.#acknowledged.values()]
    this.#acknowledged.clear()
    return internalDecision(events)
  }
}
