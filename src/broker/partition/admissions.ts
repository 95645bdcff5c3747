import { batchIsTransactional, batchProducerEpoch, batchProducerId } from '../../protocol/record-batch.ts'
import type { ProducerStates } from '../../storage/producers/producer-state.ts'

/**
 * Kafka's verification guard: leave for one producer epoch to begin a transaction in one partition. Void when it is taken
 * back.
 */
export interface Admission {
  readonly producerId: number
  readonly producerEpoch: number
  /** Asked for on behalf of a client whose transactions begin with sequence 0 (KIP-890). */
  readonly startsAtZero: boolean
}

/**
 * The admissions of one partition that count now. Whatever ends a producer's transaction here after the coordinator was
 * asked takes its admission back, so that no record is left open behind the marker that was to close it (KIP-890). Taken
 * before the coordinator is asked, used with the append.
 */
export class Admissions {
  readonly #byProducer = new Map<number, Set<Admission>>()

  get count(): number {
    return this.#byProducer.size
  }

  begin(producerId: number, producerEpoch: number, startsAtZero: boolean): Admission {
    const admission = { producerId, producerEpoch, startsAtZero }
    const others = this.#byProducer.get(producerId)
    if (others === undefined) this.#byProducer.set(producerId, new Set([admission]))
    else others.add(admission)
    return admission
  }

  isValid(admission: Admission): boolean {
    return this.#byProducer.get(admission.producerId)?.has(admission) ?? false
  }

  /** Ends an admission that has served, or is not needed. */
  end(admission: Admission): void {
    const others = this.#byProducer.get(admission.producerId)
    if (others === undefined) return
    others.delete(admission)
    if (others.size === 0) this.#byProducer.delete(admission.producerId)
  }

  /**
   * A marker of the producer has been written. In version 2 it has a greater epoch than the transaction that it ends, and the next one begins
   * with that: its leave stays, since the coordinator gives it only once all markers before are there.
   */
  revoke(producerId: number, markerEpoch: number): void {
    for (const admission of this.#byProducer.get(producerId) ?? [])
      if (!admission.startsAtZero || admission.producerEpoch < markerEpoch) this.end(admission)
  }

  /** Revokes every admission. A new leader calls this, because markers that it replicated as a follower revoked none. */
  revokeAll(): void {
    this.#byProducer.clear()
  }
}

/** Whether the batch may be appended as far as transactions go: it is in none, in an open one, or may begin one. */
export function isAdmitted(
  batch: Buffer,
  admission: Admission | null,
  admissions: Admissions,
  producers: ProducerStates,
): boolean {
  if (!batchIsTransactional(batch, 0)) return true
  const producerId = batchProducerId(batch, 0)
  const epoch = batchProducerEpoch(batch, 0)
  if (producers.isInTransaction(producerId, epoch)) return true
  if (admission === null || !admissions.isValid(admission)) return false
  return admission.producerId === producerId && admission.producerEpoch === epoch
}
