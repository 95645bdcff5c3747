import { getOrCreate, groupBy } from '../../../base/collections.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ResponseBufferPool } from '../../../kafka-client/connection/response-buffer-pool.ts'
import type { MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { isErasureChange } from '../../metadata/erasures.ts'
import { linkOf } from '../../metadata/links.ts'
import type { MetadataChange, TopicImage } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import type { Partition } from '../../partition/partition.ts'
import { tryRequest } from '../../peers/peer-network.ts'
import {
  MIRROR_ACCEPT_REQUEST,
  MIRROR_STATUS_REQUEST,
  type MirrorDependencies,
} from '../mirror-dependencies.ts'
import { MirrorErasures } from './mirror-erasures.ts'
import { MirrorPartition } from './mirror-partition.ts'
import { type SharedFetchState, SourceLink } from './source-link.ts'

const STATUS_TIMEOUT_MS = 2_000
const ACCEPT_TIMEOUT_MS = 15_000

type PartitionKey = readonly [topicId: Uuid, index: number]

/** Copies the mirror partitions that this broker leads, and reports the status of all mirror partitions. */
export class Mirrors {
  readonly #dependencies: MirrorDependencies
  readonly #partitions = new Map<Partition, MirrorPartition>()
  readonly #links = new Map<string, SourceLink>()
  readonly #shared: SharedFetchState = {
    buffers: new ResponseBufferPool(),
    loopCount: 0,
    fetchedBytes: new Map(),
    skippedCounts: new Map(),
  }
  readonly #erasures: MirrorErasures
  readonly #subscriptions: readonly (() => void)[]

  constructor(dependencies: MirrorDependencies) {
    this.#dependencies = dependencies
    const { registry, metadata } = dependencies
    this.#erasures = new MirrorErasures(metadata.image)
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
    if (isErasureChange(change)) {
      this.#erasures.invalidate()
      // A request that the link has just copied can explain a difference from the source.
      for (const { partition, stopReason } of [...this.#partitions.values()])
        if (stopReason?.state === 'overtaken') this.#restart(partition)
    }
    if (change.kind !== 'link-configs-changed') return
    this.#erasures.invalidate()
    this.#links.get(change.name)?.close()
    this.#links.delete(change.name)
    if (linkOf(this.#dependencies.metadata.image, change.name) === null)
      for (const counts of [this.#shared.fetchedBytes, this.#shared.skippedCounts]) counts.delete(change.name)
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
    const next = new MirrorPartition(partition, this.#dependencies, this.#erasures, previous?.progress)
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

  /** The offsets that this broker has skipped since it started, by link. */
  get skippedCounts(): ReadonlyMap<string, number> {
    return this.#shared.skippedCounts
  }

  /**
   * Returns the status of every partition of the named topics, in order, from its leader. Leaves out topics that
   * are no mirrors. A partition whose leader does not respond is `unavailable`, with null values.
   */
  async status(names: readonly string[]): Promise<MirrorPartitionStatus[]> {
    const topics = names
      .flatMap((name) => this.#dependencies.metadata.image.topics.get(name) ?? [])
      .filter(({ configs }) => mirrorOf(configs) !== null)
    const ids = topics.map(({ id }) => id)
    const reported = await this.#askLeaders(topics, MIRROR_STATUS_REQUEST, ids, STATUS_TIMEOUT_MS, () =>
      this.localStatus(ids),
    )
    const byPartition = groupBy(reported, ({ topic, partition }) => `${topic}/${partition}`)
    return topics.flatMap(({ name, partitions }) =>
      partitions.map(({ index, leaderEpoch: epochMin }) => {
        // A deposed leader can still respond, and its log can be a copy that was discarded.
        const current = byPartition
          .get(`${name}/${index}`)
          ?.filter(({ leaderEpoch }) => leaderEpoch >= epochMin)
        return current?.sort((a, b) => b.leaderEpoch - a.leaderEpoch)[0] ?? unknownStatus(name, index)
      }),
    )
  }

  /** Accepts the gaps of some partitions on their leaders. Resolves to the partitions that had one. */
  acceptGaps(partitions: readonly PartitionKey[]): Promise<PartitionKey[]> {
    const { topicsById } = this.#dependencies.metadata.image
    const topics = [...new Set(partitions.map(([id]) => id))].flatMap((id) => topicsById.get(id) ?? [])
    return this.#askLeaders(topics, MIRROR_ACCEPT_REQUEST, partitions, ACCEPT_TIMEOUT_MS, () =>
      this.acceptLocalGaps(partitions),
    )
  }

  /** Like `acceptGaps`, for the partitions that this broker leads. */
  async acceptLocalGaps(keys: readonly PartitionKey[]): Promise<PartitionKey[]> {
    const accept = async (key: PartitionKey): Promise<PartitionKey[]> => {
      const partition = this.#dependencies.registry.getById(...key)
      if (partition === undefined || !(await this.#partitions.get(partition)?.acceptGap())) return []
      this.#restart(partition)
      return [key]
    }
    return (await Promise.all(keys.map(accept))).flat()
  }

  /** Sends a request to each broker that leads a partition of `topics`. One that does not respond contributes nothing. */
  async #askLeaders<Item>(
    topics: readonly TopicImage[],
    name: string,
    body: unknown,
    timeoutMs: number,
    serveLocally: () => Item[] | Promise<Item[]>,
  ): Promise<Item[]> {
    const { registry, member, environment } = this.#dependencies
    const leaders = new Set(
      topics.flatMap(({ name, partitions }) =>
        partitions.flatMap(({ index }) => registry.leaderNode(name, index) ?? []),
      ),
    )
    const ask = async (node: number) =>
      node === registry.nodeId || member === null
        ? serveLocally()
        : tryRequest(member.peers, node, name, body, timeoutMs)
    const responses = await Promise.all(
      Array.from(leaders, (node) => withTimeout(environment, timeoutMs, ask(node), undefined)),
    )
    return responses.flatMap((response) => (response as Item[] | undefined) ?? [])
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
    leaderEpoch: -1,
    endOffset: null,
    sourceEndOffset: null,
    lagMs: null,
    isMatched: false,
    doubt: 'its state is unknown',
    skippedCount: 0,
  }
}
