import { getOrCreate } from '../../../base/collections.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ResponseBufferPool } from '../../../kafka-client/connection/response-buffer-pool.ts'
import type { MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { linkOf } from '../../metadata/links.ts'
import type { MetadataChange } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import type { Partition } from '../../partition/partition.ts'
import { tryRequest } from '../../peers/peer-network.ts'
import { MIRROR_STATUS_REQUEST, type MirrorDependencies } from '../mirror-dependencies.ts'
import { MirrorPartition } from './mirror-partition.ts'
import { type SharedFetchState, SourceLink } from './source-link.ts'

const STATUS_TIMEOUT_MS = 2_000

/** Copies the mirror partitions that this broker leads, and reports the status of all mirror partitions. */
export class Mirrors {
  readonly #dependencies: MirrorDependencies
  readonly #partitions = new Map<Partition, MirrorPartition>()
  readonly #links = new Map<string, SourceLink>()
  readonly #shared: SharedFetchState = {
    buffers: new ResponseBufferPool(),
    loopCount: 0,
    fetchedBytes: new Map(),
  }
  readonly #subscriptions: readonly (() => void)[]

  constructor(dependencies: MirrorDependencies) {
    this.#dependencies = dependencies
    const { registry, metadata } = dependencies
    this.#subscriptions = [
      registry.onLeadership((partition) => this.#restart(partition)),
      // Partitions have already received their new config when this callback runs.
      metadata.subscribe((change) => this.#onMetadataChange(change)),
    ]
    for (const partition of registry.partitions()) this.#restart(partition)
  }

  #onMetadataChange(change: MetadataChange): void {
    const { registry } = this.#dependencies
    if (change.kind === 'topic-configs-changed')
      for (const { index } of change.topic.partitions) {
        const partition = registry.getById(change.topic.id, index)
        if (partition !== undefined) this.#restart(partition)
      }
    if (change.kind !== 'link-configs-changed') return
    this.#links.get(change.name)?.close()
    this.#links.delete(change.name)
    if (linkOf(this.#dependencies.metadata.image, change.name) === null)
      this.#shared.fetchedBytes.delete(change.name)
    for (const { partition, mirror } of [...this.#partitions.values()])
      if (mirror?.link === change.name && mirror.phase === 'mirroring') this.#restart(partition)
  }

  /** Stops any work on a partition, and starts again from its current leadership, config and link. */
  #restart(partition: Partition): void {
    const previous = this.#partitions.get(partition)
    previous?.stop()
    this.#partitions.delete(partition)
    if (!partition.replica.isReadyLeader || (partition.config.mirror === null && !partition.isMirroring))
      return
    const next = new MirrorPartition(partition, this.#dependencies, previous?.progress)
    this.#partitions.set(partition, next)
    void next.start().then((shouldFetch) => shouldFetch && this.#fetch(next))
  }

  #fetch(partition: MirrorPartition): void {
    if (partition.isStopped) return
    const { link: name } = partition.mirror!
    const link = linkOf(this.#dependencies.metadata.image, name)
    partition.owner = link?.owner
    if (link === null) partition.fail(new Error(`link ${name} does not exist`))
    else if (link.isPaused) partition.state = 'paused'
    else
      getOrCreate(this.#links, name, () => new SourceLink(link, this.#dependencies, this.#shared)).add(
        partition,
      )
  }

  /** Returns the link and the status of each mirror partition that this broker leads. */
  ledPartitions(): (MirrorPartitionStatus & { readonly link: string })[] {
    return [...this.#partitions.values()].flatMap((partition) =>
      partition.mirror === null ? [] : { ...partition.status(), link: partition.mirror.link },
    )
  }

  /** The bytes that this broker has fetched since it started, by link. */
  get fetchedBytes(): ReadonlyMap<string, number> {
    return this.#shared.fetchedBytes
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
  localStatus(topicIds: readonly Uuid[]): MirrorPartitionStatus[] {
    const ids = new Set(topicIds)
    return [...this.#partitions.values()]
      .filter(({ partition, mirror }) => mirror !== null && ids.has(partition.topicId))
      .map((partition) => partition.status())
  }

  close(): void {
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    for (const partition of this.#partitions.values()) partition.stop()
    for (const link of this.#links.values()) link.close()
  }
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
    consistentAgeMs: null,
  }
}
