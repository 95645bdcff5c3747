import { Violation } from '../violation.ts'

/** How long before or after a broker lost its locks a consumer may see the failure. */
const DETECTION_MS = 7_000

/** One acquisition of a record by a share consumer, which updates it when it acknowledges the record. */
export interface Delivery {
  readonly partition: number
  readonly offset: number
  /** Null if the batch was unreadable because of injected disk damage. */
  readonly value: string | null
  readonly memberId: string
  readonly host: string
  readonly count: number
  readonly requestedMs: number
  readonly receivedMs: number
  /** The earliest time at which the lock can expire. */
  readonly lockEndMs: number
  /** When the consumer stopped processing the record. */
  returnedMs?: number
  /** The final acknowledgement that the consumer sent, unless it is known to have failed. */
  outcome?: 'accept' | 'reject' | undefined
  /** When the broker confirmed `outcome`. */
  confirmedMs?: number
}

/** A failed share request. If the session was lost, the broker released the records of its consumer. */
interface Failure {
  readonly host: string
  readonly atMs: number
  readonly isSessionLost: boolean
}

/** The writes and deliveries that the clients of one share group observed, and the checks on them. */
export class ShareHistory {
  readonly failures: Failure[] = []
  readonly #topic: string
  readonly #deliveriesMax: number
  readonly #records = new Map<string, { value?: string; readonly deliveries: Delivery[] }>()

  constructor(topic: string, deliveriesMax: number) {
    this.#topic = topic
    this.#deliveriesMax = deliveriesMax
  }

  /** Adds a record that the broker acknowledged to its producer. Values must be unique. */
  written(partition: number, offset: number, value: string): void {
    this.#recordAt(partition, offset).value = value
  }

  /** Adds a delivery, in order of receipt. The object is retained. */
  delivered(delivery: Delivery): void {
    this.#recordAt(delivery.partition, delivery.offset).deliveries.push(delivery)
  }

  #recordAt(partition: number, offset: number) {
    const name = `offset ${offset} of ${this.#topic}-${partition}`
    if (!this.#records.has(name)) this.#records.set(name, { deliveries: [] })
    return this.#records.get(name)!
  }

  /** Checks each delivery against the earlier ones, after all writes are complete. @throws Violation */
  checkDeliveries(): void {
    for (const [name, { value, deliveries }] of this.#records)
      for (const [index, delivery] of deliveries.entries()) {
        const fail = failureOf(name, deliveries)
        if (delivery.value !== null && delivery.value !== value) fail(`does not have the value ${value}`)
        if (delivery.count > this.#deliveriesMax) fail('exceeded the delivery limit')
        const final = deliveries.find(({ confirmedMs = Infinity }) => confirmedMs < delivery.requestedMs)
        if (final !== undefined) fail(`was delivered after it was ${final.outcome}ed`)
        if (index > 0 && this.#breaksLock(deliveries[index - 1]!, delivery)) fail('was held by two consumers')
      }
  }

  /**
   * Locks are not durable (KIP-932). They end early if the leader changes, if a session is lost, or if the
   * leader reloads its state after a failure. A reload also reverts the delivery count.
   */
  #breaksLock(first: Delivery, second: Delivery): boolean {
    const endMs = Math.min(first.returnedMs ?? Infinity, first.lockEndMs, second.lockEndMs)
    if (second.receivedMs >= endMs || first.host !== second.host) return false
    return !this.failures.some(
      ({ host, atMs, isSessionLost }) =>
        host === first.host &&
        Math.abs(atMs - second.receivedMs) < DETECTION_MS &&
        (isSessionLost || second.count <= first.count),
    )
  }

  /**
   * Checks how each record ended, once the group has no lag.
   * @param deadLetters The values in the group's dead-letter topic, or null if it has no such topic.
   * @returns A record that was neither finished by a consumer nor dead-lettered, or null if there is none.
   * @throws Violation
   */
  findUnfinished(deadLetters: readonly string[] | null): string | null {
    const dead = new Set<string | undefined>()
    for (const value of deadLetters ?? []) {
      if (dead.has(value)) throw new Violation(`'${value}' of ${this.#topic} was dead-lettered twice`)
      dead.add(value)
    }
    let unfinished: string | null = null
    for (const [name, { value, deliveries }] of this.#records) {
      if (dead.delete(value)) {
        // A late acknowledgement also succeeds if the record is already archived.
        const last = deliveries.at(-1)
        if (
          last?.outcome === 'accept' &&
          (last.confirmedMs ?? Infinity) < last.lockEndMs &&
          last.count < this.#deliveriesMax
        )
          failureOf(name, deliveries)('was accepted and dead-lettered')
      } else if (!deliveries.some((delivery) => this.#finishes(delivery, deadLetters !== null)))
        unfinished ??= `${name} ${JSON.stringify(deliveries)}`
    }
    if (dead.size > 0) throw new Violation(`the dead letter '${[...dead][0]}' is not in ${this.#topic}`)
    return unfinished
  }

  #finishes({ outcome, count }: Delivery, hasDeadLetterTopic: boolean): boolean {
    return (
      outcome === 'accept' || (!hasDeadLetterTopic && (outcome === 'reject' || count === this.#deliveriesMax))
    )
  }
}

function failureOf(name: string, deliveries: readonly Delivery[]): (problem: string) => never {
  return (problem) => {
    throw new Violation([`${name} ${problem}`, ...deliveries.map((one) => JSON.stringify(one))].join('\n'))
  }
}
