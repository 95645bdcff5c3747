import type { LogFields, Logger } from '../../base/logger.ts'
import { uuidToString } from '../../base/uuid.ts'
import type { OwedRecord } from './outbox.ts'
import type { PartitionId, SourceRecord } from './system-machine.ts'

/** A moment that has come, by a name that it has in every instance of the machine. */
interface NamedMoment {
  readonly moment: string
}

/**
 * Something that a machine is asked about by nobody who could be refused: a record of a source or a digest that begins there, one that
 * can't be delivered, a moment, or the key of a timer.
 */
export type Thing = Pick<SourceRecord, 'source' | 'offset'> | OwedRecord | NamedMoment | string

/** A machine gets another chance, since it may have been something else that failed. */
const THROWS_MAX = 2

/**
 * The things at which the machine of one partition throws again and again. It would be dropped at them for ever, with everything that
 * others ask of it, so it goes no further there until the broker starts anew, perhaps with another release. Outlives the instances.
 */
export class PoisonPills {
  readonly #logger: Logger
  readonly #partition: number
  readonly #throws = new Map<string, number>()

  constructor(logger: Logger, partition: number) {
    this.#logger = logger
    this.#partition = partition
  }

  /** Notes that the machine has thrown at it, and says so when that was the last time. */
  threwAt(thing: Thing): void {
    const count = (this.#throws.get(keyOf(thing)) ?? 0) + 1
    this.#throws.set(keyOf(thing), count)
    if (count !== THROWS_MAX) return
    const fields = { servicePartition: this.#partition, ...fieldsOf(thing) }
    this.#logger.error(
      'a built-in service (such as counters or webhooks) failed repeatedly on the same input; skipping that input until the broker restarts',
      fields,
    )
  }

  /** It has thrown at nothing yet. */
  get isEmpty(): boolean {
    return this.#throws.size === 0
  }

  /** Whether the machine is to be asked nothing more about it. */
  has(thing: Thing): boolean {
    return !this.isEmpty && (this.#throws.get(keyOf(thing)) ?? 0) >= THROWS_MAX
  }
}

function keyOf(thing: Thing): string {
  return JSON.stringify(fieldsOf(thing))
}

function fieldsOf(thing: Thing): LogFields {
  if (typeof thing === 'string') return { timer: thing }
  if ('moment' in thing) return { timerId: thing.moment }
  if ('offset' in thing) return { ...partitionFields(thing.source), offset: thing.offset }
  return { ...partitionFields(thing.target), sequence: thing.sequence }
}

function partitionFields({ topicId, partition }: PartitionId): LogFields {
  return { topicId: uuidToString(topicId), partition }
}
