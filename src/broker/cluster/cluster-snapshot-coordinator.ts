import {
  anyValue,
  booleanValue,
  boundedString,
  either,
  type Infer,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  oneOf,
} from '../../base/peer-schemas.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/timing.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import type { BackupStatus } from '../../model/broker/backup-status.ts'
import {
  type BackupReport,
  CHECKSUM_FAILURES,
  CHECKSUM_RANGES_MAX,
  type ClusterSnapshot,
  type NamedPartition,
  type RangeChecksum,
  type SnapshotPartition,
  type SnapshotRange,
  type SnapshotRejection,
} from '../../model/broker/cluster-snapshot.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { BACKUPS, BACKUPS_ENTRY, backupStatuses, withBackupReport } from '../metadata/backups-entry.ts'
import { InvalidEntryError } from '../metadata/cluster-entry.ts'
import { EntryWriteError, updateEntry } from '../metadata/cluster-entry-writes.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import { isReservedTopic, METADATA_TOPIC, METADATA_TOPIC_ID } from '../metadata/internal-topics.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { writeFenceOf } from '../metadata/write-fence.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import { PeerRequestRejection } from '../peers/peer-requests.ts'
import { BackupLags } from './backup-lags.ts'
import type { ClusterContext } from './cluster-context.ts'
import {
  ClusterSnapshotParticipant,
  type CommittedPartitionRange,
  isCommittedPartitionRange,
  type PausableCommits,
} from './cluster-snapshot-participant.ts'

/**
 * The peer request that has the controller take a cluster snapshot. The controller then sends each broker a
 * `STEP_REQUEST` per step.
 */
const SNAPSHOT_REQUEST = 'take-snapshot'
const STEP_REQUEST = 'snapshot-step'
const CHECKSUMS_REQUEST = 'snapshot-checksums'
const BACKUP_REPORT_REQUEST = 'backup-report'
const CHECKSUMS_MS_MAX = 15_000
const SNAPSHOT_MS_MAX = 30_000
/**
 * The timeout for probing the brokers before a backup snapshot. The later steps use the shorter
 * `STEP_MS_MAX`, because commits are paused while they run.
 */
const PROBE_MS_MAX = 1000
const STEP_MS_MAX = 300
/** How long a failed snapshot is retried. Longer than a leader election takes. */
const RETRY_TIMEOUT_MS = 8000
const RETRY_MS = 250
const LISTED_MAX = 20
const PARTITIONS_MAX = 1_000_000
/**
 * A partition without a leader for this long counts as offline, since an election would have finished by
 * then.
 */
const OFFLINE_AFTER_MS = 5_000
/**
 * How long an observation that partitions are leaderless stays valid. After that, they may have had a leader
 * in the meantime.
 */
const OBSERVATION_AGE_MS_MAX = 30_000

/**
 * Validates a request for a cluster snapshot. With `isPartial`, partitions that have had no leader for
 * several seconds are skipped instead of failing.
 */
const isSnapshotRequest = objectOf({ isPartial: booleanValue })
type SnapshotRequest = Infer<typeof isSnapshotRequest>

const isStep = objectOf({
  snapshotId: boundedString(50),
  step: oneOf('probe', 'pause', 'report', 'resume', 'hold', 'release'),
})
type StepRequest = Infer<typeof isStep>

const isBackupReport = objectOf({ repository: boundedString(1_000), snapshotId: nullOr(boundedString(50)) })

const isCount = integerInRange(0)
const isChecksumsRequest = listOf(
  objectOf({
    topicId: boundedString(22),
    partition: isCount,
    leader: isCount,
    leaderEpoch: isCount,
    endOffset: isCount,
    from: isCount,
    to: isCount,
  }),
  CHECKSUM_RANGES_MAX,
)
const isChecksumList = listOf(either(isCount, oneOf(...CHECKSUM_FAILURES)), CHECKSUM_RANGES_MAX)

const isRangeList = listOf(isCommittedPartitionRange, PARTITIONS_MAX)
const isOutcome = objectOf({ partitions: listOf(anyValue, PARTITIONS_MAX) })

const METADATA_PARTITION: NamedPartition = {
  topic: METADATA_TOPIC,
  topicId: uuidToString(METADATA_TOPIC_ID),
  partition: 0,
}

/** The topics whose partitions a cluster snapshot must cover. */
interface ExpectedTopics {
  readonly topics: readonly TopicImage[]
  /** The metadata log offset at which the topic list was read. */
  readonly appliedEndOffset: number
}

interface CoordinatorOptions
  extends Pick<ClusterContext, 'metadata' | 'registry' | 'environment' | 'options'> {
  /**
   * The inter-broker network and the commit pausing that a cluster snapshot needs. Null on a standalone
   * broker.
   */
  readonly cluster: { readonly peers: PeerNetwork; readonly commits: PausableCommits } | null
}

/**
 * Takes consistent cluster snapshots for backups, one at a time. Any broker accepts the request and forwards
 * it to the controller.
 */
export class ClusterSnapshotCoordinator {
  readonly lags: BackupLags
  readonly #options: CoordinatorOptions
  readonly #peers: PeerNetwork | null
  readonly #participant: ClusterSnapshotParticipant
  /** When each partition that had no leader at `#observedMs` was first seen without one. */
  #leaderlessSinceMs: ReadonlyMap<string, number> = new Map()
  #observedMs = Number.NEGATIVE_INFINITY
  readonly #queue = new SerialQueue()

  constructor(options: CoordinatorOptions) {
    this.#options = options
    const { cluster, registry } = options
    this.#peers = cluster?.peers ?? null
    this.#participant = new ClusterSnapshotParticipant({ ...options, commits: cluster?.commits ?? null })
    this.lags = new BackupLags(options.environment)
    this.#peers?.serve(BACKUP_REPORT_REQUEST, isBackupReport, async (report) => this.lags.onBackup(report))
    this.#peers?.serve(STEP_REQUEST, isStep, (request) => this.#runStepLocally(request))
    this.#peers?.serve(CHECKSUMS_REQUEST, isChecksumsRequest, (ranges) => this.#participant.checksums(ranges))
    this.#peers?.serve(SNAPSHOT_REQUEST, isSnapshotRequest, (request) => {
      if (this.#controllerId !== registry.nodeId)
        throw new PeerRequestRejection('not-leader', 'this broker is not the controller')
      return this.#queue.run(() => this.#takeWithRetries(request))
    })
  }

  /** The broker id of the controller, or null if it is unknown. */
  get #controllerId(): number | null {
    const { leader } = this.#options.registry.privatePartition(METADATA_TOPIC)!.replica.consensus
    return leader === null ? null : nodeOfReplica(leader)
  }

  /** Collects the checksum of each range from its leader. Does not pause commits. */
  async checksums(ranges: readonly SnapshotRange[]): Promise<readonly RangeChecksum[]> {
    const { metadata, registry } = this.#options
    const checksums = new Map<SnapshotRange | undefined, RangeChecksum>()
    const collectFrom = async (broker: number): Promise<void> => {
      const led = ranges.filter(({ leader }) => leader === broker)
      if (led.length === 0) return
      const response =
        broker === registry.nodeId
          ? await this.#participant.checksums(led)
          : this.#peers && (await tryRequest(this.#peers, broker, CHECKSUMS_REQUEST, led, CHECKSUMS_MS_MAX))
      if (isChecksumList(response))
        for (const [index, checksum] of response.entries()) checksums.set(led[index], checksum)
    }
    await Promise.all([...metadata.image.brokers.keys()].map(collectFrom))
    return ranges.map((range) => checksums.get(range) ?? 'unavailable')
  }

  /** Creates, renews or releases a backup's hold on every reachable broker (see `LogTrimmer`). */
  async setHold(id: string, isHeld: boolean): Promise<void> {
    const brokers = [...this.#options.metadata.image.brokers.keys()]
    await this.#runStep(brokers, { snapshotId: id, step: isHeld ? 'hold' : 'release' })
  }

  /** The state of each backup repository, sorted by name. */
  get backups(): BackupStatus[] {
    const { metadata, environment } = this.#options
    return backupStatuses(metadata.image, this.lags.list(), environment.wallMs())
  }

  /**
   * Passes the notice of a committed backup to every reachable broker, and stores it in the cluster metadata. Resolves
   * to null, or to the reason why it was not stored.
   */
  async reportBackup(report: BackupReport): Promise<string | null> {
    const { metadata, environment } = this.#options
    const { brokers, nodeId, clusterId } = metadata.image
    // A restored cluster can take over the address of the one that the backup has read.
    if (report.clusterId !== clusterId) return `the backup is not of this cluster, whose ID is ${clusterId}`
    const peers = this.#peers
    const notice = { repository: report.repository, snapshotId: report.snapshotId }
    this.lags.onBackup(notice)
    const others = [...brokers.keys()].filter((broker) => broker !== nodeId)
    await Promise.all(
      others.map((broker) => peers && tryRequest(peers, broker, BACKUP_REPORT_REQUEST, notice, STEP_MS_MAX)),
    )
    try {
      await updateEntry(BACKUPS, metadata, BACKUPS_ENTRY, (stored) =>
        withBackupReport(stored, report, environment.wallMs()),
      )
      return null
    } catch (error) {
      if (error instanceof EntryWriteError || error instanceof InvalidEntryError) return error.message
      throw error
    }
  }

  /** Takes a cluster snapshot, which delays producer acknowledgements by a few milliseconds. */
  async take(request: SnapshotRequest): Promise<ClusterSnapshot | SnapshotRejection> {
    const { environment, registry, options } = this.#options
    const peers = this.#peers
    const deadlineMs = environment.monotonicMs() + options.outlastingElection(RETRY_TIMEOUT_MS)
    do {
      const leader = this.#controllerId
      if (leader === registry.nodeId) return this.#queue.run(() => this.#takeWithRetries(request))
      const canForward = leader !== null && peers !== null
      const response = canForward
        ? await tryRequest(
            peers,
            leader,
            SNAPSHOT_REQUEST,
            request,
            options.outlastingElection(SNAPSHOT_MS_MAX),
          )
        : null
      if (isOutcome(response)) return response as ClusterSnapshot | SnapshotRejection
      await sleep(environment, RETRY_MS)
    } while (environment.monotonicMs() < deadlineMs)
    return incompleteRejection([METADATA_PARTITION], [])
  }

  async #takeWithRetries(request: SnapshotRequest): Promise<ClusterSnapshot | SnapshotRejection> {
    const { environment, options } = this.#options
    const deadlineMs = environment.monotonicMs() + options.outlastingElection(RETRY_TIMEOUT_MS)
    for (;;) {
      const outcome = await this.#attempt(request)
      if (!('rejected' in outcome) || environment.monotonicMs() >= deadlineMs) return outcome
      await sleep(environment, RETRY_MS)
    }
  }

  /**
   * Attempts one snapshot. Probes all brokers first, so that commits are not paused for a snapshot that
   * cannot succeed.
   */
  async #attempt({ isPartial }: SnapshotRequest): Promise<ClusterSnapshot | SnapshotRejection> {
    const { environment, metadata } = this.#options
    const snapshotId = environment.randomBytes(12).toString('base64url')
    const brokers = [...metadata.image.brokers.keys()]
    const probed = await this.#runStep(brokers, { snapshotId, step: 'probe' })
    const { missing } = this.#mergeReports(probed, this.#expectedTopics())
    const areAllOffline = this.#observeLeaderless(missing.map(keyOf))
    if (missing.length === 0 || (isPartial && areAllOffline && missing.every(canSkip)))
      return this.#takePaused([...probed.keys()], snapshotId, missing)
    return incompleteRejection(
      missing,
      brokers.filter((broker) => !probed.has(broker)),
    )
  }

  /**
   * Records which partitions have no leader now. Returns true if all of them have been leaderless for at
   * least `OFFLINE_AFTER_MS`.
   */
  #observeLeaderless(keys: readonly string[]): boolean {
    const nowMs = this.#options.environment.monotonicMs()
    const previous = nowMs - this.#observedMs > OBSERVATION_AGE_MS_MAX ? null : this.#leaderlessSinceMs
    this.#leaderlessSinceMs = new Map(keys.map((key) => [key, previous?.get(key) ?? nowMs]))
    this.#observedMs = nowMs
    const offlineAfterMs = this.#options.options.outlastingElection(OFFLINE_AFTER_MS)
    return [...this.#leaderlessSinceMs.values()].every((sinceMs) => nowMs - sinceMs >= offlineAfterMs)
  }

  /**
   * Has the brokers pause commits, report their committed offsets and resume. The snapshot is valid only if
   * every broker stayed paused throughout, and no partitions other than `offline` are missing.
   */
  async #takePaused(
    brokers: readonly number[],
    snapshotId: string,
    offline: readonly NamedPartition[],
  ): Promise<ClusterSnapshot | SnapshotRejection> {
    const { environment, metadata, options } = this.#options
    const fence = writeFenceOf(metadata.image)
    const paused = await this.#runStep(brokers, { snapshotId, step: 'pause' })
    const areAllPaused = brokers.every((broker) => paused.get(broker) === true)
    const reports = areAllPaused
      ? await this.#runStep(brokers, { snapshotId, step: 'report' })
      : new Map<number, unknown>()
    // Read the topics before commits resume, while the image still matches the reported metadata offset.
    const expected = this.#expectedTopics()
    const featureLevel = releaseLevelOf(metadata.image)
    const isFenced =
      fence?.isConfirmed === true && !fence.allowsLinks && writeFenceOf(metadata.image)?.id === fence.id
    const takenAtMs = environment.wallMs()
    const resumed = await this.#runStep(brokers, { snapshotId, step: 'resume' })
    const { partitions, missing: skippedPartitions } = this.#mergeReports(reports, expected)
    const offlineKeys = new Set(offline.map(keyOf))
    const missing = skippedPartitions.filter((partition) => !offlineKeys.has(keyOf(partition)))
    const pauseDurationsMs = brokers.map((broker) => resumed.get(broker))
    const late = brokers.filter((_, index) => typeof pauseDurationsMs[index] !== 'number')
    if (late.length > 0 || missing.length > 0) return incompleteRejection(areAllPaused ? missing : [], late)
    const pauseMs = Math.ceil(Math.max(...pauseDurationsMs.map(Number)))
    return {
      id: snapshotId,
      clusterId: metadata.image.clusterId,
      takenAtMs,
      featureLevel,
      pauseMs,
      isFenced,
      archiveDeleteDelayMs:
        options.get('remote.storage.url') === null
          ? null
          : Math.min(options.get('remote.delete.delay.ms'), Number.MAX_SAFE_INTEGER),
      partitions,
      skippedPartitions,
    }
  }

  /**
   * Runs one snapshot step on the given brokers. Returns the responses by broker id, without the brokers that
   * did not respond.
   */
  async #runStep(brokers: readonly number[], request: StepRequest): Promise<ReadonlyMap<number, unknown>> {
    const timeoutMs = request.step === 'probe' ? PROBE_MS_MAX : STEP_MS_MAX
    const { registry } = this.#options
    const peers = this.#peers
    const responses = new Map<number, unknown>()
    const runOn = async (broker: number): Promise<void> => {
      const isLocal = broker === registry.nodeId
      const response = isLocal
        ? await this.#runStepLocally(request)
        : peers && (await tryRequest(peers, broker, STEP_REQUEST, request, timeoutMs))
      if (response !== undefined) responses.set(broker, response)
    }
    await Promise.all(brokers.map(runOn))
    return responses
  }

  async #runStepLocally({ snapshotId, step }: StepRequest): Promise<unknown> {
    if (step === 'hold' || step === 'release') return this.#options.registry.trimmer[step](snapshotId)
    if (step === 'pause') {
      this.lags.onSnapshot(snapshotId)
      return this.#participant.pause(snapshotId)
    }
    return step === 'resume' ? this.#participant.resume(snapshotId) : this.#participant.committedRanges()
  }

  /** Returns the topics that a snapshot must cover, according to the local metadata image. */
  #expectedTopics(): ExpectedTopics {
    const { metadata } = this.#options
    return { topics: [...metadata.image.topics.values()], appliedEndOffset: metadata.appliedEndOffset }
  }

  /**
   * Merges the leaders' reports, preferring the highest leader epoch, and lists the partitions that no leader
   * reported.
   */
  #mergeReports(
    reports: ReadonlyMap<number, unknown>,
    { topics, appliedEndOffset }: ExpectedTopics,
  ): { readonly partitions: readonly SnapshotPartition[]; readonly missing: readonly NamedPartition[] } {
    const rangesByPartition = new Map<string, readonly [leader: number, part: CommittedPartitionRange]>()
    for (const [leader, ranges] of reports)
      for (const range of isRangeList(ranges) ? ranges : []) {
        const key = `${range[0]}${range[1]}`
        if ((rangesByPartition.get(key)?.[1][2] ?? -1) < range[2]) rangesByPartition.set(key, [leader, range])
      }
    const partitions: SnapshotPartition[] = []
    const missing: NamedPartition[] = []
    const add = (topic: string, id: Uuid, topicId: string, partition: number): void => {
      const report = rangesByPartition.get(`${id}${partition}`)
      if (report === undefined) {
        missing.push({ topic, topicId, partition })
        return
      }
      const [leader, [, , leaderEpoch, startOffset, endOffset, isCompacted, mirroredEnd]] = report
      partitions.push({
        topic,
        topicId,
        partition,
        leader,
        leaderEpoch,
        startOffset,
        endOffset,
        isCompacted,
        ...(typeof mirroredEnd === 'number' && { mirroredEnd }),
      })
    }
    add(METADATA_TOPIC, METADATA_TOPIC_ID, METADATA_PARTITION.topicId, 0)
    // The local image matches the snapshot's metadata log only if this broker is the controller and has
    // applied every committed event.
    const [metadataPartition] = partitions
    if (
      metadataPartition !== undefined &&
      (metadataPartition.leader !== this.#options.registry.nodeId ||
        metadataPartition.endOffset !== appliedEndOffset)
    )
      missing.push(METADATA_PARTITION)
    for (const { name, id, partitions: topicPartitions } of topics) {
      const topicId = uuidToString(id)
      for (const { index } of topicPartitions) add(name, id, topicId, index)
    }
    return { partitions, missing }
  }
}

function keyOf({ topicId, partition }: NamedPartition): string {
  return `${topicId}-${partition}`
}

function canSkip({ topic }: NamedPartition): boolean {
  return !isReservedTopic(topic)
}

/** Builds the rejection for an incomplete snapshot. Partitions that cannot be skipped are listed first. */
function incompleteRejection(
  missing: readonly NamedPartition[],
  brokers: readonly number[],
): SnapshotRejection {
  const required = missing.filter((partition) => !canSkip(partition))
  const listed = [...required, ...missing.filter(canSkip)].slice(0, LISTED_MAX)
  return {
    rejected: 'incomplete',
    partitions: listed.map(({ topic, partition }) => `${topic}:${partition}`),
    brokers: brokers.slice(0, LISTED_MAX),
    isPartialPossible: missing.length > 0 && required.length === 0,
  }
}
