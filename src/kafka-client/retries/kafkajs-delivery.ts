import type { ConsumedRecord, RecordHeader } from '../record.ts'
import type { Delivery } from './group-client.ts'
import type { KafkajsBatch } from './kafkajs-types.ts'

/**
 * Adapts a kafkajs batch to `Delivery`.
 *
 * kafkajs fetches from a broker again, or rebalances, only after every `eachBatch` call of the previous fetch
 * returns. The call is therefore kept open only while handlers run. If all remaining records are waiting for
 * a retry delay, the partition is paused and the call returns. On resume, kafkajs refetches from the first
 * unprocessed record, and the delivery continues in the new call.
 */
export class KafkajsDelivery implements Delivery {
  readonly records: readonly ConsumedRecord[]
  readonly #firstBatch: KafkajsBatch
  readonly #stopController = new AbortController()
  #batch: KafkajsBatch
  #isRevoked = false
  #releaseBatch = (): void => {}
  #onResumed = (): void => {}

  constructor(firstBatch: KafkajsBatch) {
    this.#firstBatch = firstBatch
    this.#batch = firstBatch
    this.records = firstBatch.batch.messages.map((message) => toConsumedRecord(firstBatch.batch, message))
  }

  get stopSignal(): AbortSignal {
    return this.#stopController.signal
  }

  /**
   * Marks the records before `offset` as processed. Uses the first kafkajs batch, which can skip what follows
   * its last record, such as a transaction marker.
   */
  markProcessed(offset: number): void {
    if (!this.#isRevoked) this.#firstBatch.resolveOffset(String(offset - 1))
  }

  pause(): () => Promise<void> {
    // A stopping delivery keeps its batch, so that the rebalance or shutdown waits for all its tasks.
    if (this.stopSignal.aborted) return () => Promise.resolve()
    const resume = this.#batch.pause()
    this.#releaseBatch()
    return () => {
      resume()
      return new Promise((resolve) => {
        if (this.stopSignal.aborted) resolve()
        else this.#onResumed = resolve
      })
    }
  }

  /** Continues the delivery within the `eachBatch` call for `batch`. Resolves when that call may return. */
  holdBatch(batch: KafkajsBatch): Promise<void> {
    this.#batch = batch
    this.#onResumed()
    return new Promise((resolve) => {
      this.#releaseBatch = resolve
    })
  }

  releaseBatch(): void {
    this.#releaseBatch()
  }

  /** Stops the delivery, so that no further records are started. */
  stop(): void {
    this.#stopController.abort()
    this.#onResumed()
  }

  /** Stops the delivery after a rebalance. Records that finish later are not committed. */
  revoke(): void {
    this.#isRevoked = true
    this.stop()
  }
}

function toConsumedRecord(
  { topic, partition }: KafkajsBatch['batch'],
  message: KafkajsBatch['batch']['messages'][number],
): ConsumedRecord {
  const { key, value, timestamp, offset, headers = {} } = message
  const list: RecordHeader[] = []
  for (const [name, values] of Object.entries(headers))
    for (const headerValue of Array.isArray(values) ? values : [values])
      list.push({
        key: name,
        value: headerValue === undefined || headerValue === null ? null : Buffer.from(headerValue),
      })
  return {
    topic,
    partition,
    offset: Number(offset),
    timestampMs: Number(timestamp),
    leaderEpoch: -1,
    key,
    value,
    headers: list,
  }
}
