import type { TimerChange } from '../../machine/machine.ts'
import type { Agenda } from '../../machine/moments/agenda.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { Effect, PartitionId, SystemNow } from '../../machine/system/system-machine.ts'

/** Checks whether a blocked target has recovered. */
export interface RetryCommand {
  readonly blocked: PartitionId
}

const RETRY_MS = 250
/** The records that return to the agenda together. */
const RELEASED_MAX = 5_000
/** The retries without progress after which released records no longer hold up the rest. Their delay topic may be unreadable. */
const IDLE_RETRIES_MAX = 8

interface Queue {
  /** The owner of the first record. */
  readonly user: string | undefined
  ids: number[]
  /** The records that are back on the agenda. Only they may be sent, because all others are newer. */
  readonly released: Set<number>
  /** Released records that found the target blocked again. They come before `ids`. */
  readonly returned: number[]
  idleRetries: number
}

/**
 * The due records whose target is blocked (`SystemNow.isBlocked`), in the order in which they became due. They stay in their delay topics and
 * in the machine's state, so a new leader finds them again.
 */
export class BlockedRecords {
  readonly #agenda: Agenda
  readonly #isPending: (id: number) => boolean
  readonly #queues = new Map<string, Queue>()

  /** `isPending` returns false for a record that was cancelled. */
  constructor(agenda: Agenda, isPending: (id: number) => boolean) {
    this.#agenda = agenda
    this.#isPending = isPending
  }

  /** Postpones a record if its target is blocked or has earlier records waiting. Returns the timers to set, or null if the record can be sent. */
  postpone(
    id: number,
    { target, user }: Effect,
    now: SystemNow,
  ): readonly TimerChange<RetryCommand>[] | null {
    const queue = this.#queues.size === 0 ? undefined : this.#queues.get(partitionKey(target))
    if (queue === undefined) {
      if (!now.isBlocked(target, user)) return null
      this.#queues.set(partitionKey(target), {
        user,
        ids: [id],
        released: new Set(),
        returned: [],
        idleRetries: 0,
      })
      return [retryAfter(target)]
    }
    if (!queue.released.delete(id)) {
      queue.ids.push(id)
      return []
    }
    queue.idleRetries = 0
    if (queue.returned.length > 0 || now.isBlocked(target, user)) {
      queue.returned.push(id)
      return []
    }
    if (queue.released.size === 0) this.#release(target, queue)
    return null
  }

  /** Returns records to the front of the agenda if their target has recovered. Returns the timers to set. */
  retry({ blocked: target }: RetryCommand, now: SystemNow): readonly TimerChange<RetryCommand>[] {
    const queue = this.#queues.get(partitionKey(target))
    if (queue === undefined) return []
    const isReleasing = queue.released.size > 0 && ++queue.idleRetries < IDLE_RETRIES_MAX
    if (!isReleasing && !now.isBlocked(target, queue.user)) this.#release(target, queue)
    return [retryAfter(target)]
  }

  #release(target: PartitionId, queue: Queue): void {
    if (queue.returned.length > 0) queue.ids = queue.returned.splice(0).concat(queue.ids)
    if (queue.ids.length === 0) this.#queues.delete(partitionKey(target))
    queue.idleRetries = 0
    for (const id of queue.ids.splice(0, RELEASED_MAX).filter(this.#isPending)) {
      queue.released.add(id)
      this.#agenda.add(0, id)
    }
  }
}

function retryAfter(blocked: PartitionId): TimerChange<RetryCommand> {
  return { key: `blocked ${partitionKey(blocked)}`, delayMs: RETRY_MS, command: { blocked } }
}
