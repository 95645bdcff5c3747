import { rethrowAssertion } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import { either, integerInRange, nullOr, objectOf, oneOf } from '../../base/peer-schemas.ts'
import { LARGE_VALUE_BYTES } from '../../model/broker/large-values.ts'
import { isDrainingOutput } from '../../model/broker/write-fence.ts'
import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import {
  batchBaseTimestamp,
  batchBytes,
  batchProducerEpoch,
  batchProducerId,
  isBatchCrcValid,
  MACHINE_PRODUCER_ID_MIN,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import type {
  EffectTargets,
  OutputProduceResult,
} from '../../state-machine/service/output-buffer/output-sender.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import { writeFenceOf } from '../metadata/write-fence.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { NO_EPOCH } from '../partition/replica.ts'
import type { LeaderRouting } from './partition-leader-query.ts'

/**
 * The inter-broker request that writes a state machine's output batch to a partition led by another broker.
 */
const DELIVER_EFFECT_REQUEST = 'deliver-effect'
/** How long to wait for a batch to commit before the sender has to retry. */
const COMMIT_TIMEOUT_MS = 30_000

/** Returns whether the value is exactly one well-formed record batch with a valid CRC. */
function isValidBatch(value: unknown): value is Buffer {
  if (!Buffer.isBuffer(value) || validateBatchHeader(value, 0, value.length) !== null) return false
  return batchBytes(value, 0) === value.length && isBatchCrcValid(value, 0)
}

const UNAVAILABLE: OutputProduceResult = { kind: 'unavailable' }
const isResult = either(
  objectOf({ kind: oneOf('committed', 'topic-deleted', 'unavailable') }),
  objectOf({ kind: oneOf('out-of-order'), lastSequence: nullOr(integerInRange(-1)) }),
)

/**
 * Writes effects (records that state machines produce for other partitions), forwarding them if another
 * broker is the leader.
 *
 * These batches are exempt from the topic's size and timestamp limits, because a permanently rejected batch
 * would block all later ones.
 */
export class EffectWriter implements EffectTargets {
  readonly #metadata: MetadataNode
  readonly #registry: PartitionRegistry
  readonly #producerIds: ProducerIdAllocator
  readonly #calls: PartitionLeaderRpc | null
  readonly #startedMs: number

  constructor(
    options: LeaderRouting & { readonly producerIds: ProducerIdAllocator; readonly environment: Environment },
  ) {
    this.#startedMs = options.environment.wallMs()
    this.#metadata = options.metadata
    this.#registry = options.registry
    this.#producerIds = options.producerIds
    this.#calls = options.calls
    this.#calls?.serve(DELIVER_EFFECT_REQUEST, isValidBatch, (topic, index, batch) => {
      const topicId = this.#registry.get(topic, index)?.topicId
      if (topicId === undefined) return Promise.resolve(UNAVAILABLE)
      return this.#deliverLocally({ topicId, partition: index }, batch)
    })
  }

  async newProducerId(): Promise<number | null> {
    const allocated = await this.#producerIds.next()
    return 'producerId' in allocated ? MACHINE_PRODUCER_ID_MIN + allocated.producerId : null
  }

  async deliver(target: PartitionId, batch: Buffer): Promise<OutputProduceResult> {
    const topic = this.#metadata.image.topicsById.get(target.topicId)?.name
    const { topicId, partition } = target
    // Only a request with a queue is sent in parts.
    const queue = batch.length > 2 * LARGE_VALUE_BYTES ? DELIVER_EFFECT_REQUEST : undefined
    const forwarded =
      topic === undefined
        ? null
        : this.#calls?.request(DELIVER_EFFECT_REQUEST, topic, partition, batch, topicId, queue)
    if (forwarded === null || forwarded === undefined) return this.#deliverLocally(target, batch)
    const response = await forwarded
    return isResult(response) ? response : UNAVAILABLE
  }

  async isDeleted({ topicId }: PartitionId, needsBarrier: boolean): Promise<boolean | null> {
    const { image, barrier } = this.#metadata
    if (image.topicsById.get(topicId)?.internal) return false
    if ((needsBarrier || barrier.isInDoubt) && !(await barrier.pass())) return null
    return barrier.isAbsent(({ topicsById }) => topicsById.get(topicId))
  }

  /** Records for clients' topics must not use the last disk space. Only a fence that drains output lets records pass. */
  #mustWait(partition: Partition): boolean {
    if (partition.topic === AUDIT_TOPIC) return false
    if (partition.log.isLowOnSpace && !isInternalTopic(partition.topic)) return true
    return partition.isWriteFenced() && !isDrainingOutput(writeFenceOf(this.#metadata.image))
  }

  async #deliverLocally(
    { topicId, partition: index }: PartitionId,
    batch: Buffer,
  ): Promise<OutputProduceResult> {
    const partition = this.#registry.getById(topicId, index)
    if (partition === undefined) {
      const isDeleted = await this.#metadata.barrier.isAbsent((image) => image.topicsById.get(topicId))
      return isDeleted === true ? { kind: 'topic-deleted' } : UNAVAILABLE
    }
    if (partition.replica.checkLeader(NO_EPOCH) !== 0) return UNAVAILABLE
    if (mayBeOnlyInArchive(partition, batch, this.#startedMs)) {
      const lastSequence = await partition.archive?.lastSequenceOfDuplicate(batch).catch(rethrowAssertion)
      if (lastSequence === undefined || partition.replica.checkLeader(NO_EPOCH) !== 0) return UNAVAILABLE
      if (lastSequence !== null) return { kind: 'out-of-order', lastSequence }
    }
    const result = partition.producers.check(batch, 0, true)
    switch (result.kind) {
      case 'ok': {
        if (this.#mustWait(partition)) return UNAVAILABLE
        const appended = partition.appendInternal(batch)
        return 'endOffset' in appended ? waitForCommit(partition, appended.endOffset) : UNAVAILABLE
      }
      case 'duplicate':
        return waitForCommit(partition, result.lastOffset + 1)
      case 'out-of-order': {
        const lastSequence = partition.producers.lastSequenceOf(
          batchProducerId(batch, 0),
          batchProducerEpoch(batch, 0),
        )
        // `lastSequence` may come from uncommitted batches, which can still be truncated.
        const { kind } = await waitForCommit(partition, partition.log.endOffset)
        // A deposed leader is missing the batches that its successor accepted, so the sender would write them
        // twice.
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

/**
 * A restored log or a new replica has no producer state from archived records. Those are older than the broker's start
 * or the first segment, so a newer batch need not wait for the archive.
 */
function mayBeOnlyInArchive(partition: Partition, batch: Buffer, startedMs: number): boolean {
  const { config, log, producers } = partition
  return (
    config.archiveEpoch !== null &&
    !partition.isLocal(0) &&
    producers.lastSequenceOf(batchProducerId(batch, 0), batchProducerEpoch(batch, 0)) === null &&
    batchBaseTimestamp(batch, 0) <= Math.max(startedMs, log.batches.segments.list[0]!.createdMs)
  )
}

async function waitForCommit({ replica }: Partition, endOffset: number): Promise<OutputProduceResult> {
  const errorCode = await replica.waitUntil('committed', endOffset, COMMIT_TIMEOUT_MS)
  return errorCode === 0 ? { kind: 'committed' } : UNAVAILABLE
}
