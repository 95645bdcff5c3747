import { readByteSource } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { batchMaxTimestamp } from '../../protocol/record-batch.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import type { SourceEnd, SourceTopic, SourceTopics } from '../../state-machine/service/source-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { hasBeenSource, sourceConfigOf } from '../options/source-config.ts'
import type { Partition } from '../partition/partition.ts'
import { integerInRange } from '../peers/schemas.ts'
import { type LeaderRouting, PartitionLeaderQuery } from './partition-leader-query.ts'

/** The inter-broker request for a partition's start offset, high watermark and time lag. */
const SOURCE_END_REQUEST = 'source-end'
/** The inter-broker request for the offset that corresponds to a timestamp in a partition. */
const SOURCE_OFFSET_REQUEST = 'source-offset'

/**
 * Gives built-in services the equivalent of ListOffsets: queries any partition's leader for its end offset,
 * or for the offset at a timestamp.
 */
export class SourceOffsetLookup {
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  readonly #endQuery: PartitionLeaderQuery<number, SourceEnd>
  readonly #timestampQuery: PartitionLeaderQuery<number, number>

  constructor(options: LeaderRouting & { readonly environment: Environment }) {
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#endQuery = new PartitionLeaderQuery(
      options,
      SOURCE_END_REQUEST,
      integerInRange(0),
      (partition, position) => this.#localEnd(partition, position),
    )
    this.#timestampQuery = new PartitionLeaderQuery(
      options,
      SOURCE_OFFSET_REQUEST,
      integerInRange(0),
      localOffsetForTimestamp,
    )
  }

  /**
   * Returns the topic and offset lookups for one service. `find` returns only topics that the service reads
   * or, on request, used to read.
   */
  forSources(
    sources: Pick<ServiceSources, 'reads'> | null,
  ): Pick<SourceTopics, 'find' | 'endOf' | 'offsetAt'> {
    return {
      find: (topic, includesFormer = false) => this.#findTopic(sources, topic, includesFormer),
      endOf: (source, position) => this.#endQuery.send(source, position),
      offsetAt: (source, timestampMs) => this.#timestampQuery.send(source, timestampMs),
    }
  }

  #findTopic(
    sources: Pick<ServiceSources, 'reads'> | null,
    name: string,
    includesFormer: boolean,
  ): SourceTopic | null {
    const topic = this.#metadata.image.topics.get(name)
    if (topic === undefined || sources === null) return null
    const isFound =
      sources.reads(name, sourceConfigOf(topic.configs)) || (includesFormer && hasBeenSource(topic.configs))
    return isFound ? { topicId: topic.id, partitionCount: topic.partitions.length } : null
  }

  async #localEnd(partition: Partition, position: number): Promise<SourceEnd | null> {
    // This broker may have been deposed without knowing it, and a new leader may have acknowledged more
    // records.
    const isLeader = partition.replica.confirmLeadership()
    if (isLeader !== null && !(await isLeader)) return null
    const endOffset = partition.replica.highWatermark
    const { startOffset } = partition.log
    if (position >= endOffset) return { startOffset, endOffset, lagMs: 0 }
    const read = await partition.read(Math.max(position, startOffset), 1, 'uncommitted', true)
    const bytes = read.errorCode === 0 ? await readByteSource(read.source) : null
    if (bytes === null || bytes.length === 0) return { startOffset, endOffset, lagMs: 0 }
    const lagMs = Math.max(0, this.#environment.wallMs() - batchMaxTimestamp(bytes, 0))
    return { startOffset, endOffset, lagMs }
  }
}

async function localOffsetForTimestamp(
  { replica, log }: Partition,
  timestampMs: number,
): Promise<number | null> {
  const isLeader = replica.confirmLeadership()
  if (isLeader !== null && !(await isLeader)) return null
  const endOffset = replica.highWatermark
  const found = await log.offsetForTimestamp(timestampMs, endOffset).catch(() => undefined)
  return found === undefined ? null : (found?.offset ?? endOffset)
}
