import {
  BATCH_HEADER_BYTES,
  batchIsTransactional,
  batchProducerId,
} from '../../../../protocol/record-batch.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { ProducePlan } from './produce-plan.ts'

/** Identifies a queue of Produce requests: a partition, or the producer ID of a transactional producer. */
type QueueKey = Partition | number

/**
 * Appends Produce requests in arrival order, per partition and per transactional producer (G6). Transactional
 * requests do not join the partition queues, so a request that waits for its coordinator does not block other
 * producers.
 */
export class AppendSequencer {
  /**
   * For each queue, a promise that resolves once its last request and all earlier ones have been appended or
   * have failed.
   */
  readonly #tails = new Map<QueueKey, Promise<unknown>>()

  /** Returns whether no earlier Produce request is queued ahead of this one. */
  canAppendNow(plan: ProducePlan): boolean {
    if (this.#tails.size === 0) return true
    for (const key of queueKeysOf(plan)) if (this.#tails.has(key)) return false
    return true
  }

  /**
   * Calls `append` once `ready` has resolved and all earlier requests in the same queues have finished, or
   * synchronously if there is nothing to wait for. Later requests wait for `append` to settle. The returned
   * promise settles with its outcome.
   */
  enqueue(plan: ProducePlan, ready: Promise<void> | null, append: () => Promise<void>): Promise<void> {
    const keys = queueKeysOf(plan)
    const predecessors: Promise<unknown>[] = []
    for (const key of keys) {
      const tail = this.#tails.get(key)
      if (tail !== undefined) predecessors.push(tail)
    }
    const appended =
      predecessors.length === 0 && ready === null
        ? append()
        : Promise.all([ready, ...predecessors]).then(append)
    // A request that fails early must not let its successor overtake its predecessors.
    const settled = Promise.allSettled([appended, ...predecessors])
    for (const key of keys) this.#tails.set(key, settled)
    void settled.then(() => {
      for (const key of keys) if (this.#tails.get(key) === settled) this.#tails.delete(key)
    })
    return appended
  }
}

function queueKeysOf({ transactionalId, writes }: ProducePlan): ReadonlySet<QueueKey> {
  const partitions = new Set<Partition>()
  for (const { partition, batch } of writes) {
    const isTransactional =
      transactionalId !== null && batch.length >= BATCH_HEADER_BYTES && batchIsTransactional(batch, 0)
    if (isTransactional) return new Set([batchProducerId(batch, 0)])
    partitions.add(partition)
  }
  return partitions
}
