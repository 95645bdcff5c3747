import { getOrCreate } from '../../base/collections.ts'
import { batchIsTransactional, batchProducerEpoch, batchProducerId } from '../../protocol/record-batch.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'

/**
 * A revocable permission for one producer epoch to start a transaction in one partition. Kafka calls this a
 * verification guard.
 */
export interface TransactionAdmission {
  readonly producerId: number
  readonly producerEpoch: number
  /** Whether the client starts every transaction at sequence number 0 (KIP-890). */
  readonly startsAtZero: boolean
}

/**
 * The valid admissions (Kafka's verification guards) of one partition. An admission is acquired before the
 * coordinator verifies a write, and checked at the append. A transaction marker in between revokes it, so
 * that a late write cannot leave a hanging transaction (KIP-890).
 */
export class TransactionAdmissions {
  readonly #byProducer = new Map<number, Set<TransactionAdmission>>()

  get count(): number {
    return this.#byProducer.size
  }

  acquire(producerId: number, producerEpoch: number, startsAtZero: boolean): TransactionAdmission {
    const admission = { producerId, producerEpoch, startsAtZero }
    getOrCreate(this.#byProducer, producerId, () => new Set()).add(admission)
    return admission
  }

  isValid(admission: TransactionAdmission): boolean {
    return this.#byProducer.get(admission.producerId)?.has(admission) ?? false
  }

  /**
   * Releases a producer's permission to start a transaction (Kafka's verification guard) that was used or is
   * no longer needed.
   */
  release(admission: TransactionAdmission): void {
    const producerAdmissions = this.#byProducer.get(admission.producerId)
    if (producerAdmissions === undefined) return
    producerAdmissions.delete(admission)
    if (producerAdmissions.size === 0) this.#byProducer.delete(admission.producerId)
  }

  /**
   * Revokes a producer's admissions after a transaction marker is written. In transaction version 2, the
   * marker already carries the next transaction's epoch. Admissions for that epoch stay valid, because the
   * coordinator grants them only after all earlier markers are written.
   */
  revoke(producerId: number, markerEpoch: number): void {
    for (const admission of this.#byProducer.get(producerId) ?? [])
      if (!admission.startsAtZero || admission.producerEpoch < markerEpoch) this.release(admission)
  }

  /**
   * Revokes every permission to start a transaction in this partition (Kafka's verification guards). A new
   * leader calls this, because markers that it replicated as a follower revoked none.
   */
  revokeAll(): void {
    this.#byProducer.clear()
  }
}

/**
 * Returns whether a batch passes transaction verification: it is non-transactional, continues an open
 * transaction, or has a valid admission to start one.
 */
export function isAdmitted(
  batch: Buffer,
  admission: TransactionAdmission | null,
  admissions: TransactionAdmissions,
  producers: ProducerStateManager,
): boolean {
  if (!batchIsTransactional(batch, 0)) return true
  const producerId = batchProducerId(batch, 0)
  const epoch = batchProducerEpoch(batch, 0)
  if (producers.isInTransaction(producerId, epoch)) return true
  if (admission === null || !admissions.isValid(admission)) return false
  return admission.producerId === producerId && admission.producerEpoch === epoch
}
