import { bytesOf } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import type { SourceEnd, SourceTopic, SourceTopics } from '../../machine/system/source-topics.ts'
import type { SystemSources } from '../../machine/system/system.ts'
import { batchMaxTimestamp } from '../../protocol/record-batch.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { hasBeenSource, sourceConfigOf } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import { whole } from '../peers/shapes.ts'
import { type SourceLeaders, SourceQuestion } from './source-question.ts'

/** The question for the end of a partition. */
const SOURCE_END = 'source-end'
/** The question for the place of a time in it. */
const SOURCE_OFFSET = 'source-offset'

/** The ends of all partitions of a cluster, for those who read them. */
export class SourceEnds {
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  readonly #ends: SourceQuestion<number, SourceEnd>
  readonly #offsets: SourceQuestion<number, number>

  constructor(options: SourceLeaders & { readonly environment: Environment }) {
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#ends = new SourceQuestion(options, SOURCE_END, whole(0), (partition, position) =>
      this.#endHere(partition, position),
    )
    this.#offsets = new SourceQuestion(options, SOURCE_OFFSET, whole(0), offsetHere)
  }

  /** The topics that one system reads. */
  of(sources: Pick<SystemSources, 'reads'> | null): Pick<SourceTopics, 'find' | 'endOf' | 'offsetAt'> {
    return {
      find: (topic, includesFormer = false) => this.#find(sources, topic, includesFormer),
      endOf: (source, position) => this.#ends.ask(source, position),
      offsetAt: (source, atMs) => this.#offsets.ask(source, atMs),
    }
  }

  #find(
    sources: Pick<SystemSources, 'reads'> | null,
    name: string,
    includesFormer: boolean,
  ): SourceTopic | null {
    const topic = this.#metadata.image.topics.get(name)
    if (topic === undefined || sources === null) return null
    const isFound =
      sources.reads(name, sourceConfigOf(topic.configs)) || (includesFormer && hasBeenSource(topic.configs))
    return isFound ? { topicId: topic.id, partitionCount: topic.partitions.length } : null
  }

  async #endHere(partition: Partition, position: number): Promise<SourceEnd | null> {
    // Others may have acknowledged more, where this one does not know yet that it leads no longer.
    const isLeader = partition.replica.confirmLeadership()
    if (isLeader !== null && !(await isLeader)) return null
    const endOffset = partition.replica.highWatermark
    const { startOffset } = partition.log
    if (position >= endOffset) return { startOffset, endOffset, lagMs: 0 }
    const read = await partition.read(Math.max(position, startOffset), 1, 'uncommitted', true)
    const bytes = read.errorCode === 0 ? await bytesOf(read.source) : null
    if (bytes === null || bytes.length === 0) return { startOffset, endOffset, lagMs: 0 }
    const lagMs = Math.max(0, this.#environment.wallMs() - batchMaxTimestamp(bytes, 0))
    return { startOffset, endOffset, lagMs }
  }
}

async function offsetHere({ replica, log }: Partition, atMs: number): Promise<number | null> {
  const isLeader = replica.confirmLeadership()
  if (isLeader !== null && !(await isLeader)) return null
  const endOffset = replica.highWatermark
  const found = await log.offsetForTimestamp(atMs, endOffset).catch(() => undefined)
  return found === undefined ? null : (found?.offset ?? endOffset)
}
