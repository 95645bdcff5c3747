import type { Delivery, EffectTargets } from '../../machine/system/sender.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import {
  batchBytes,
  batchProducerEpoch,
  batchProducerId,
  checkBatchCrc,
  checkBatchShape,
  MACHINE_PRODUCER_ID_MIN,
} from '../../protocol/record-batch.ts'
import type { LeaderCalls } from '../cluster/leader-calls.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ProducerIdBlocks } from '../metadata/producer-id-blocks.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { NO_EPOCH } from '../partition/replica.ts'

/** The request for an effect in a partition that another broker leads. */
const EFFECT = 'deliver-effect'
/** How long a batch may take to be committed; after that it is asked for again. */
const COMMIT_MS_MAX = 30_000

/** One whole batch as it was sent. */
function isBatch(value: unknown): value is Buffer {
  if (!Buffer.isBuffer(value) || checkBatchShape(value, 0, value.length) !== null) return false
  return batchBytes(value, 0) === value.length && checkBatchCrc(value, 0)
}

const UNAVAILABLE: Delivery = { kind: 'unavailable' }

/**
 * The partitions of this broker as machines write to them with their effects. Their batches are exempt from what a topic
 * demands of its clients (sizes, timestamps): one that was refused for good would hold up all behind it.
 */
export class EffectPartitions implements EffectTargets {
  readonly #metadata: MetadataNode
  readonly #registry: PartitionRegistry
  readonly #producerIds: ProducerIdBlocks
  readonly #calls: LeaderCalls | null

  constructor(options: {
    metadata: MetadataNode
    registry: PartitionRegistry
    producerIds: ProducerIdBlocks
    calls: LeaderCalls | null
  }) {
    this.#metadata = options.metadata
    this.#registry = options.registry
    this.#producerIds = options.producerIds
    this.#calls = options.calls
    this.#calls?.serve(EFFECT, isBatch, (topic, index, batch) => {
      const topicId = this.#registry.get(topic, index)?.topicId
      if (topicId === undefined) return Promise.resolve(UNAVAILABLE)
      return this.#deliverHere({ topicId, partition: index }, batch)
    })
  }

  async newProducerId(): Promise<number | null> {
    const allocated = await this.#producerIds.next()
    return 'producerId' in allocated ? MACHINE_PRODUCER_ID_MIN + allocated.producerId : null
  }

  async deliver(target: PartitionId, batch: Buffer): Promise<Delivery> {
    const topic = this.#metadata.image.topicsById.get(target.topicId)?.name
    const { topicId, partition } = target
    const asked = topic === undefined ? null : this.#calls?.ask(EFFECT, topic, partition, batch, topicId)
    if (asked === null || asked === undefined) return this.#deliverHere(target, batch)
    return ((await asked) as Delivery | null | undefined) ?? UNAVAILABLE
  }

  async #deliverHere({ topicId, partition: index }: PartitionId, batch: Buffer): Promise<Delivery> {
    const partition = this.#registry.getById(topicId, index)
    if (partition === undefined) {
      const isDeleted = await this.#metadata.barrier.isAbsent((image) => image.topicsById.get(topicId))
      return isDeleted === true ? { kind: 'gone' } : UNAVAILABLE
    }
    if (partition.replica.checkLeader(NO_EPOCH) !== 0) return UNAVAILABLE
    const verdict = partition.producers.check(batch, 0, true)
    switch (verdict.kind) {
      case 'ok': {
        const appended = partition.appendOwn(batch)
        return 'endOffset' in appended ? committed(partition, appended.endOffset) : UNAVAILABLE
      }
      case 'duplicate':
        return committed(partition, verdict.lastOffset + 1)
      case 'out-of-order': {
        const lastSequence = partition.producers.lastSequenceOf(
          batchProducerId(batch, 0),
          batchProducerEpoch(batch, 0),
        )
        // What it tells of may still be taken back.
        const { kind } = await committed(partition, partition.log.endOffset)
        // A deposed leader lacks the batches that its successor took, and the sender would write them twice.
        if (kind !== 'committed' || (await partition.replica.confirmLeadership()) === false)
          return UNAVAILABLE
        return { kind: 'out-of-order', lastSequence }
      }
      case 'fenced':
      case 'in-transaction':
        return UNAVAILABLE
    }
  }
}

function committed(partition: Partition, endOffset: number): Promise<Delivery> {
  return new Promise((resolve) => {
    partition.replica.whenReached('committed', endOffset, COMMIT_MS_MAX, {
      reached: (errorCode) => resolve(errorCode === 0 ? { kind: 'committed' } : UNAVAILABLE),
    })
  })
}
