import type { LogFields, Logger } from '../../../base/logger.ts'
import type { OutputRecord } from '../output-buffer/output-buffer.ts'
import { partitionLogFields, type SourceRecord } from '../service-machine.ts'

/** A due timer, identified by a name that stays the same when the state machine is reloaded. */
interface NamedTimer {
  readonly timerName: string
}

/**
 * A state machine input with no client to return an error to: the digest that starts at a source
 * offset, an undeliverable output record, a wall-clock timer, or the key of an in-memory timer.
 */
export type BackgroundInput = Pick<SourceRecord, 'source' | 'offset'> | OutputRecord | NamedTimer | string

/**
 * The number of failures after which a state machine input counts as a poison pill. An input is retried once,
 * because the first failure may have had another cause.
 */
const FAILURES_MAX = 2

/**
 * Tracks the inputs on which a partition's state machine throws repeatedly. Each failure reloads the machine
 * and rejects all pending requests, so such an input is not processed again until the broker restarts,
 * possibly with a fixed release. The counts survive reloads.
 */
export class PoisonPills {
  readonly #logger: Logger
  readonly #partition: number
  readonly #failureCounts = new Map<string, number>()

  constructor(logger: Logger, partition: number) {
    this.#logger = logger
    this.#partition = partition
  }

  /** Counts a failure on an input, and logs an error when the input becomes a poison pill. */
  recordFailure(input: BackgroundInput): void {
    const count = (this.#failureCounts.get(keyOf(input)) ?? 0) + 1
    this.#failureCounts.set(keyOf(input), count)
    if (count !== FAILURES_MAX) return
    const fields = { servicePartition: this.#partition, ...fieldsOf(input) }
    this.#logger.error(
      'a built-in service (such as counters or webhooks) failed repeatedly on the same input; that input will not be processed until the broker restarts',
      fields,
    )
  }

  /** True if no input has failed yet. */
  get isEmpty(): boolean {
    return this.#failureCounts.size === 0
  }

  /** Returns true if the input has failed too often and must not be processed again. */
  has(input: BackgroundInput): boolean {
    return !this.isEmpty && (this.#failureCounts.get(keyOf(input)) ?? 0) >= FAILURES_MAX
  }
}

function keyOf(input: BackgroundInput): string {
  return JSON.stringify(fieldsOf(input))
}

function fieldsOf(input: BackgroundInput): LogFields {
  if (typeof input === 'string') return { timer: input }
  if ('timerName' in input) return { timerId: input.timerName }
  if ('offset' in input) return { ...partitionLogFields(input.source), offset: input.offset }
  return { ...partitionLogFields(input.target), sequence: input.sequence }
}
