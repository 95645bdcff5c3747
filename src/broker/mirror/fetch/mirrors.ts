import { getOrCreate, groupBy } from '../../../base/collections.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ResponseBufferPool } from '../../../kafka-client/connection/response-buffer-pool.ts'
import type { Link, MirrorPartitionStatus, PartitionComparison } from '../../../model/broker/link.ts'
import { isErasureChange } from '../../metadata/erasures.ts'
import { linkOf } from '../../metadata/links.ts'
import type { MetadataChange, TopicImage } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import type { Partition } from '../../partition/partition.ts'
import { tryRequest } from '../../peers/peer-network.ts'
import {
  type ComparisonRequest,
  MIRROR_COMPARE_REQUEST,
  MIRROR_HISTORY_REQUEST,
  MIRROR_STATUS_REQUEST,
  type MirrorDependencies,
} from '../mirror-dependencies.ts'
import type { Difference } from './compare-logs.ts'
import { MirrorErasures } from './mirror-erasures.ts'
import { MirrorPartition } from './mirror-partition.ts'
import { comparisonThrottle, PartitionVerifier } from './partition-verifier.ts'
import { type SharedFetchState, SourceLink } from './source-link.ts'

const NO_LEADER = 'the partition has no leader, or its leader did not respond'
const STATUS_TIMEOUT_MS = 2_000
/** How long a leader waits for the comparisons that a request has started, before it reports their progress. */
const COMPARISON_WAIT_MS = 1_000

type PartitionReport = Pick<MirrorPartitionStatus, 'topic' | 'partition' | 'leaderEpoch'>

/** Copies the mirror partitions that this broker leads, and reports the status of all mirror partitions. */
export class Mirrors {
  readonly #dependencies: MirrorDependencies
  readonly #partitions = new Map<Partition, MirrorPartition>()
  /** Of the led partitions that are mirrors, or that were compared after a promotion. */
  readonly #verifiers = new Map<Partition, PartitionVerifier>()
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
      registry.onLeadership((partition) => this.#restart(partition, true)),
      // Partitions have already received their new config when this callback runs.
      metadata.subscribe((change) => this.#onMetadataChange(change)),
    ]
    for (const partition of registry.partitions()) this.#restart(partition, true)
  }

  #onMetadataChange(change: MetadataChange): void {
    const { registry } = this.#dependencies
    if (change.kind === 'topic-configs-changed')
      for (const { index } of change.topic.partitions) {
        const partition = registry.getById(change.topic.id, index)
        if (partition !== undefined) this.#restart(partition, true)
      }
    if (isErasureChange(change)) {
      this.#erasures.invalidate()
      // A request that the link has just copied can explain a difference from the source.
      for (const { partition, phase } of [...this.#partitions.values()])
        if (phase.name === 'stopped' && phase.reason.state === 'overtaken') this.#restart(partition, true)
    }
    if (change.kind !== 'link-configs-changed') return
    this.#erasures.invalidate()
    this.#links.get(change.name)?.close()
    this.#links.delete(change.name)
    if (linkOf(this.#dependencies.metadata.image, change.name) === null)
      for (const counts of [this.#shared.fetchedBytes, this.#shared.skippedCounts]) counts.delete(change.name)
    for (const { partition, mirror } of [...this.#partitions.values()])
      if (mirror?.link === change.name && mirror.phase === 'mirroring')
        this.#restart(partition, this.#verifierOf(partition).status().state !== 'equal')
  }

  /**
   * Stops any work on a partition, and starts again from its current leadership, config and link.
   * @param forgetsComparison Whether the latest comparison with the source no longer counts.
   */
  #restart(partition: Partition, forgetsComparison: boolean): void {
    const previous = this.#partitions.get(partition)
    previous?.close()
    this.#partitions.delete(partition)
    if (forgetsComparison) {
      this.#verifiers.get(partition)?.reset()
      this.#verifiers.delete(partition)
    }
    if (!partition.replica.isReadyLeader || (partition.config.mirror === null && !partition.isMirroring))
      return
    const verifier = this.#verifierOf(partition)
    const next = new MirrorPartition(verifier, this.#dependencies, this.#erasures, previous?.progress)
    this.#partitions.set(partition, next)
    void next.start().then(() => {
      if (next.phase.name === 'unrouted' && next.link !== null) this.#sourceOf(next.link).add(next)
    })
  }

  #sourceOf(link: Link): SourceLink {
    return getOrCreate(this.#links, link.name, () => new SourceLink(link, this.#dependencies, this.#shared))
  }

  #verifierOf(partition: Partition): PartitionVerifier {
    const onDifference = (difference: Difference) => this.#partitions.get(partition)?.onDifference(difference)
    return getOrCreate(
      this.#verifiers,
      partition,
      () => new PartitionVerifier(partition, this.#dependencies.environment, this.#erasures, onDifference),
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
    return this.#askLeaders(topics, MIRROR_STATUS_REQUEST, ids, () => this.localStatus(ids), unknownStatus)
  }

  /**
   * Has the leaders compare the partitions of some mirror or promoted topics with their source, unless they have done so.
   * Resolves to the progress of every partition, in order. The comparisons continue afterwards.
   */
  compare(request: ComparisonRequest): Promise<PartitionComparison[]> {
    const { topicsById } = this.#dependencies.metadata.image
    const topics = request.topicIds.flatMap((id) => topicsById.get(id) ?? [])
    const serveLocally = () => this.compareLocally(request)
    return this.#askLeaders(topics, MIRROR_COMPARE_REQUEST, request, serveLocally, unknownComparison)
  }

  /** Like `compare`, for the partitions that this broker leads. */
  async compareLocally(request: ComparisonRequest): Promise<PartitionComparison[]> {
    const { metadata, environment } = this.#dependencies
    const { topicIds, ageMsMax, isToEnd, bytesPerSecondMax } = request
    const link = linkOf(metadata.image, request.link)
    if (link === null) return []
    const throttle = bytesPerSecondMax === null ? null : comparisonThrottle(environment, bytesPerSecondMax)
    const verifiers = this.#ledPartitionsOf(topicIds).map((partition) => this.#verifierOf(partition))
    const running = verifiers.map((one) => one.compare(this.#sourceOf(link), { ageMsMax, isToEnd, throttle }))
    await withTimeout(environment, COMPARISON_WAIT_MS, Promise.all(running), undefined)
    return verifiers.map((verifier) => verifier.status())
  }

  /** Resolves to the names of those topics that a link may have written: all but the ones whose leaders deny it. */
  async everMirrored(topics: readonly TopicImage[]): Promise<Set<string>> {
    const ids = topics.map(({ id }) => id)
    const unknown = (topic: string, partition: number) => ({
      topic,
      partition,
      leaderEpoch: -1,
      wasMirror: true,
    })
    const reports = await this.#askLeaders(
      topics,
      MIRROR_HISTORY_REQUEST,
      ids,
      () => this.localHistory(ids),
      unknown,
    )
    return new Set(reports.filter(({ wasMirror }) => wasMirror).map(({ topic }) => topic))
  }

  /** Returns whether a link has ever written each partition of these topics that this broker leads. */
  localHistory(topicIds: readonly Uuid[]): (PartitionReport & { readonly wasMirror: boolean })[] {
    return this.#ledPartitionsOf(topicIds).map(({ topic, index, replica, log }) => ({
      topic,
      partition: index,
      leaderEpoch: replica.leaderEpoch,
      wasMirror: log.marks.last().mirroredEnd !== undefined,
    }))
  }

  #ledPartitionsOf(topicIds: readonly Uuid[]): Partition[] {
    const { registry, metadata } = this.#dependencies
    return topicIds
      .flatMap((id) =>
        metadata.image.topicsById.get(id)?.partitions.map(({ index }) => registry.getById(id, index)),
      )
      .flatMap((partition) => (partition?.replica.isReadyLeader ? partition : []))
  }

  /** Sends a request to each broker that leads a partition of `topics`, and resolves to one report per partition. */
  async #askLeaders<Report extends PartitionReport>(
    topics: readonly TopicImage[],
    name: string,
    body: unknown,
    serveLocally: () => Report[] | Promise<Report[]>,
    unknownReport: (topic: string, partition: number) => Report,
  ): Promise<Report[]> {
    const { registry, member, environment } = this.#dependencies
    const leaders = new Set(
      topics.flatMap(({ name, partitions }) =>
        partitions.flatMap(({ index }) => registry.leaderNode(name, index) ?? []),
      ),
    )
    const ask = async (node: number) =>
      node === registry.nodeId || member === null
        ? serveLocally()
        : tryRequest(member.peers, node, name, body, STATUS_TIMEOUT_MS)
    const responses = await Promise.all(
      Array.from(leaders, (node) => withTimeout(environment, STATUS_TIMEOUT_MS, ask(node), undefined)),
    )
    const reports = responses.flatMap((response) => (response as Report[] | undefined) ?? [])
    const byPartition = groupBy(reports, ({ topic, partition }) => `${topic}/${partition}`)
    return topics.flatMap(({ name, partitions }) =>
      partitions.map(({ index, leaderEpoch: epochMin }) => {
        // A deposed leader can still respond, and its log can be a copy that was discarded.
        const current = byPartition
          .get(`${name}/${index}`)
          ?.filter(({ leaderEpoch }) => leaderEpoch >= epochMin)
        return current?.sort((a, b) => b.leaderEpoch - a.leaderEpoch)[0] ?? unknownReport(name, index)
      }),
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
    for (const partition of this.#partitions.values()) partition.close()
    for (const verifier of this.#verifiers.values()) verifier.reset()
    for (const link of this.#links.values()) link.close()
  }
}

function unknownStatus(topic: string, partition: number): MirrorPartitionStatus {
  return {
    topic,
    partition,
    state: 'unavailable',
    error: NO_LEADER,
    leaderEpoch: -1,
    endOffset: null,
    sourceEndOffset: null,
    lagMs: null,
    isMatched: false,
    doubt: 'its state is unknown',
    gaps: null,
    skippedCount: 0,
  }
}

function unknownComparison(topic: string, partition: number): PartitionComparison {
  return {
    topic,
    partition,
    leaderEpoch: -1,
    state: 'running',
    endOffset: 0,
    leftCount: 0,
    message: NO_LEADER,
  }
}
