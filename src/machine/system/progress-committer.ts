import type { Uuid } from '../../base/uuid.ts'
import type { Inbox } from './inbox.ts'
import { partitionKey } from './outbox.ts'
import { done, type Outcome } from './outcome.ts'
import type { OwnEvent } from './own-event.ts'
import type { PartitionId } from './system-machine.ts'

/** How long progress may be kept in memory only. After a crash that work is repeated, which has no visible effect. */
const COMMIT_MS = 5_000
const TIMER_KEY = 'shell: note'

/** Commits a shell's progress in batches: the records that targets have acknowledged, and the positions in its sources. */
export class ProgressCommitter {
  readonly #inbox: Inbox
  readonly #acknowledged = new Map<string, { readonly target: PartitionId; readonly sequence: number }>()
  #isScheduled = false

  constructor(inbox: Inbox) {
    this.#inbox = inbox
  }

  acknowledged(target: PartitionId, sequence: number): void {
    this.#acknowledged.set(partitionKey(target), { target, sequence })
  }

  forget(topicId: Uuid): void {
    for (const [key, { target }] of this.#acknowledged)
      if (target.topicId === topicId) this.#acknowledged.delete(key)
  }

  /** Returns the outcome that sets the commit timer, unless it is set. */
  schedule<Command, Event, Reply>(): Outcome<Command, Event, Reply> {
    if (this.#isScheduled) return done([])
    this.#isScheduled = true
    return { ...done([]), timers: [{ key: TIMER_KEY, delayMs: COMMIT_MS, command: { kind: 'note' } }] }
  }

  timerFired<Command, Event, Reply>(): Outcome<Command, Event, Reply> {
    this.#isScheduled = false
    return this.commit()
  }

  commit<Command, Event, Reply>(): Outcome<Command, Event, Reply> {
    const events: OwnEvent[] = [...this.#inbox.unnoted()]
    for (const { target, sequence } of this.#acknowledged.values())
      events.push({ kind: 'done', target, sequence })
    this.#acknowledged.clear()
    return done(events)
  }
}
