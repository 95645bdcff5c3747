import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { AuditRecord } from '../../security/audit/audit-log.ts'
import type { EffectTargets } from '../../state-machine/service/output-buffer/output-sender.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

/**
 * The sequence number after which the writer switches to a new producer ID, well before Kafka's limit of
 * 2^31.
 */
const SEQUENCE_MAX = 2 ** 30

/**
 * Writes audit records to the internal audit topic. Each broker is a separate idempotent producer, so retries
 * do not create duplicates.
 */
export class AuditTopicWriter {
  readonly #metadata: MetadataNode
  readonly #targets: EffectTargets
  #producerId: number | null = null
  #sequence = 0

  constructor(metadata: MetadataNode, targets: EffectTargets) {
    this.#metadata = metadata
    this.#targets = targets
  }

  /**
   * Writes the records as one batch and resolves to whether the batch was committed. After a failure, the
   * next call must pass the same records.
   */
  async write(records: readonly AuditRecord[]): Promise<boolean> {
    const topic = await this.#metadata.ensureInternalTopic(AUDIT_TOPIC)
    if (topic === null) return false
    if (this.#producerId === null || this.#sequence > SEQUENCE_MAX) {
      this.#producerId = await this.#targets.newProducerId()
      this.#sequence = 0
    }
    if (this.#producerId === null) return false
    const batch = encodeBatch({
      producerId: this.#producerId,
      producerEpoch: 0,
      baseSequence: this.#sequence,
      records: records.map(({ timestamp, value }) => ({ timestamp, key: null, value })),
    })
    const { kind } = await this.#targets.deliver({ topicId: topic.id, partition: 0 }, batch)
    if (kind === 'committed') this.#sequence += records.length
    // The topic was recreated, or the state of this producer expired while it was idle.
    else if (kind !== 'unavailable') this.#producerId = null
    return kind === 'committed'
  }
}
