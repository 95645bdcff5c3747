import type { TimerChange } from '../../machine/machine.ts'
import type { Agenda } from '../../machine/moments/agenda.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { PartitionId, SystemNow } from '../../machine/system/system-machine.ts'

/** Checks whether a blocked target has recovered. */
export interface RetryCommand {
  readonly blocked: PartitionId
}

const RETRY_MS = 250
/** The records that return to the agenda in one turn. The agenda hands out fewer, so newer records stay behind them. */
const RELEASED_MAX = 5_000

interface Queue {
  ids: number[]
  isReleasing: boolean
}

/**
 * The due records whose target is blocked (`SystemNow.isBlocked`), in the order in which they became due. They stay in their delay topics and
 * in the machine's state, so a new leader finds them again.
 */
export class BlockedRecords {
  readonly #agenda: Agenda
  readonly #queues = new Map<string, Queue>()

  constructor(agenda: Agenda) {
    this.#agenda = agenda
  }

  /** Postpones a record if its target is blocked or has earlier records waiting. Returns the timers to set, or null if the record can be sent. */
  postpone(id: number, target: PartitionId, now: SystemNow): readonly TimerChange<RetryCommand>[] | null {
    const queue = this.#queues.size === 0 ? undefined : this.#queues.get(partitionKey(target))
    if (!now.isBlocked(target) && (queue === undefined || queue.isReleasing)) return null
    if (queue !== undefined) {
      queue.ids.push(id)
      return []
    }
    this.#queues.set(partitionKey(target), { ids: [id], isReleasing: false })
    return [retryAfter(target, RETRY_MS)]
  }

  /** Returns records to the front of the agenda if their target has recovered. Returns the timers to set. */
  retry({ blocked: target }: RetryCommand, now: SystemNow): readonly TimerChange<RetryCommand>[] {
    const queue = this.#queues.get(partitionKey(target))!
    queue.isReleasing = !now.isBlocked(target)
    if (!queue.isReleasing) return [retryAfter(target, RETRY_MS)]
    for (const id of queue.ids.splice(0, RELEASED_MAX)) this.#agenda.add(0, id)
    if (queue.ids.length > 0) return [retryAfter(target, 0)]
    this.#queues.delete(partitionKey(target))
    return []
  }
}

function retryAfter(blocked: PartitionId, delayMs: number): TimerChange<RetryCommand> {
  return { key: `blocked ${partitionKey(blocked)}`, delayMs, command: { blocked } }
}
