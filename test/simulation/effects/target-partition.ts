import {
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  stampBatch,
} from '../../../src/protocol/record-batch.ts'
import type { OutputProduceResult } from '../../../src/state-machine/service/output-buffer/output-sender.ts'
import type { PartitionId } from '../../../src/state-machine/service/service-machine.ts'
import { ProducerStateManager } from '../../../src/storage/producers/producer-state-manager.ts'
import type { Random } from '../../fuzz/random.ts'

interface PendingResponse {
  readonly endOffset: number
  readonly resolve: (delivery: OutputProduceResult) => void
  readonly delivery: OutputProduceResult
}

/**
 * A simulated partition that receives effects and applies Kafka's rules for idempotent producers. Each leader
 * has all committed batches and possibly more.
 */
export class TargetPartition {
  readonly id: PartitionId
  isDeleted = false
  readonly #random: Random
  readonly #committed: (target: PartitionId, batch: Buffer) => void
  /** Whether a new leader knows only each producer's last batch, as after a snapshot or compaction. */
  readonly #keepsLast: boolean
  #batches: Buffer[] = []
  #committedCount = 0
  #producers = new ProducerStateManager()
  #waiting: PendingResponse[] = []

  constructor(
    id: PartitionId,
    options: {
      random: Random
      keepsLast: boolean
      committed: (target: PartitionId, batch: Buffer) => void
    },
  ) {
    this.id = id
    this.#random = options.random
    this.#keepsLast = options.keepsLast
    this.#committed = options.committed
  }

  get #endOffset(): number {
    return this.#offsetOf(this.#batches.length)
  }

  #offsetOf(count: number): number {
    return count === 0 ? 0 : batchNextOffset(this.#batches[count - 1]!, 0)
  }

  /** Resolves when the state behind the response is committed. Never resolves if the leader changes first. */
  produce(borrowed: Buffer): Promise<OutputProduceResult> {
    if (this.isDeleted) return Promise.resolve({ kind: 'topic-deleted' })
    const batch = Buffer.from(borrowed)
    const verdict = this.#producers.check(batch, 0, true)
    switch (verdict.kind) {
      case 'ok':
        this.append(batch)
        return this.#committedTo(this.#endOffset, { kind: 'committed' })
      case 'duplicate':
        return this.#committedTo(verdict.lastOffset + 1, { kind: 'committed' })
      case 'out-of-order': {
        const lastSequence = this.#lastSequenceOf(batchProducerId(batch, 0), batchProducerEpoch(batch, 0))
        return this.#committedTo(this.#endOffset, { kind: 'out-of-order', lastSequence })
      }
      default:
        return Promise.resolve({ kind: 'unavailable' })
    }
  }

  append(batch: Buffer): void {
    stampBatch(batch, 0, this.#endOffset, 0)
    this.#batches.push(batch)
    this.#producers.append(batch, 0)
  }

  #committedTo(endOffset: number, delivery: OutputProduceResult): Promise<OutputProduceResult> {
    if (endOffset <= this.#offsetOf(this.#committedCount)) return Promise.resolve(delivery)
    return new Promise((resolve) => this.#waiting.push({ endOffset, resolve, delivery }))
  }

  #lastSequenceOf(producerId: number, epoch: number): number | null {
    for (const producer of this.#producers.entries())
      if (producer.producerId === producerId && producer.producerEpoch === epoch) return producer.lastSequence
    return null
  }

  /** Drops all producer state, which a correct broker never does. */
  loseProducerState(): void {
    this.#producers = new ProducerStateManager()
  }

  /** Commits up to `countMax` more batches. */
  commit(countMax = this.#batches.length): void {
    if (this.isDeleted) return
    const count = Math.min(this.#batches.length, this.#committedCount + countMax)
    while (this.#committedCount < count) this.#committed(this.id, this.#batches[this.#committedCount++]!)
    const committedEnd = this.#offsetOf(count)
    const ready = this.#waiting.filter(({ endOffset }) => endOffset <= committedEnd)
    this.#waiting = this.#waiting.filter(({ endOffset }) => endOffset > committedEnd)
    for (const { resolve, delivery } of ready) resolve(delivery)
  }

  changeLeader(): void {
    const kept = this.#committedCount + this.#random.below(this.#batches.length - this.#committedCount + 1)
    this.#batches = this.#batches.slice(0, kept)
    this.#waiting = []
    const last = new Map(this.#batches.map((batch) => [batchProducerId(batch, 0), batch]))
    this.#producers = new ProducerStateManager()
    for (const batch of this.#batches)
      if (!this.#keepsLast || last.get(batchProducerId(batch, 0)) === batch) this.#producers.append(batch, 0)
  }
}
