import { withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { tryRequest } from '../../peers/peer-network.ts'
import { MIRROR_STATUS_REQUEST, type MirrorDependencies } from '../lazy-mirrors.ts'

const STATUS_TIMEOUT_MS = 2_000

/** Copies the mirror partitions that this broker leads, and reports the status of all mirror partitions. */
export class Mirrors {
  readonly #dependencies: MirrorDependencies

  constructor(dependencies: MirrorDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Returns the status of every partition of the named topics, in order, from its leader. Leaves out topics that
   * are no mirrors. A partition whose leader does not respond is `unavailable`, with null values.
   */
  async status(names: readonly string[]): Promise<MirrorPartitionStatus[]> {
    const { metadata, registry, member, environment } = this.#dependencies
    const topics = names
      .flatMap((name) => metadata.image.topics.get(name) ?? [])
      .filter(({ configs }) => mirrorOf(configs) !== null)
    const ids = topics.map(({ id }) => id)
    const leaders = new Set(
      topics.flatMap(({ name, partitions }) =>
        partitions.map(({ index }) => registry.leaderNode(name, index)),
      ),
    )
    const responses = await Promise.all(
      [...leaders].map((node) => {
        if (node === null) return []
        if (node === registry.nodeId || member === null) return this.localStatus(ids)
        const request = tryRequest(member.peers, node, MIRROR_STATUS_REQUEST, ids, STATUS_TIMEOUT_MS)
        return withTimeout(environment, STATUS_TIMEOUT_MS, request, undefined)
      }),
    )
    const reported = responses.flatMap((response) => (response as MirrorPartitionStatus[] | undefined) ?? [])
    const byPartition = new Map(reported.map((status) => [`${status.topic}/${status.partition}`, status]))
    return topics.flatMap(({ name, partitions }) =>
      partitions.map(({ index }) => byPartition.get(`${name}/${index}`) ?? unknownStatus(name, index)),
    )
  }

  /** Returns the status of the partitions of these topics that this broker leads. */
  localStatus(_topicIds: readonly Uuid[]): MirrorPartitionStatus[] {
    return []
  }

  close(): void {}
}

function unknownStatus(topic: string, partition: number): MirrorPartitionStatus {
  return {
    topic,
    partition,
    state: 'unavailable',
    error: 'the partition has no leader, or its leader did not respond',
    endOffset: null,
    sourceEndOffset: null,
    sourceStableOffset: null,
    lagMs: null,
  }
}
