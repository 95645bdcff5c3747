import type { Environment } from '../base/environment.ts'
import { isReservedTopic } from '../broker/metadata/internal-topics.ts'
import {
  type ClusterSource,
  type Cut,
  type CutPartition,
  MovedError,
  type ReadBatches,
} from './cluster-source.ts'
import { KnownPartitions } from './known-partitions.ts'
import { Pace } from './pace.ts'
import { takeInOrder } from './read-ahead.ts'
import { type BackedPartition, type Backup, behindOf } from './repository/manifest.ts'
import { comparePartitions, type PackRef, PackWriter } from './repository/pack.ts'
import { keepUp, keyOf, packsWithout } from './repository/pack-upkeep.ts'
import { inFew, type Repository } from './repository/repository.ts'
import { StoreError, type StoreLock } from './store/object-store.ts'

/** A pack is ended before it would be larger. */
const PACK_BYTES_MAX = 256 * 1024 * 1024
/** Cuts that are taken for one backup at the most: a log may begin anew while it is read. */
const CUTS_MAX = 10
/** The pause before the second, and by how much each other is longer. */
const CUT_AGAIN_MS = 200

/** How far a backup is. */
interface BackupProgress {
  /** Of the records that are to be read, gaps counted. */
  readonly doneCount: number
  readonly totalCount: number
  readonly newBytes: number
}

/** The surroundings of a backup. */
interface BackupSettings {
  readonly repository: Repository
  /** Held by whoever calls. */
  readonly lock: StoreLock
  readonly source: ClusterSource
  readonly environment: Environment
  /** null: as fast as it goes. */
  readonly bytesPerSecond: number | null
  /** Partitions of topics that have no leader or can't be read don't keep it from being taken: it has what was read of them before. */
  readonly isPartial: boolean
  readonly onProgress?: (progress: BackupProgress) => void
}

/** Partitions that could not be read as a cut has them, each with the reason. */
type Moved = Map<CutPartition, MovedError>

/** Names of compacted topics, with the time that their tombstones stay, in ms. */
type CompactedTopics = ReadonlyMap<string, number>

interface PlannedRead {
  readonly partition: CutPartition
  readonly from: number
  /** It is read from its start: the records in the repository count no more. */
  readonly isAnew: boolean
}

/**
 * Takes a backup: asks the cluster for a cut, reads what the repository lacks of it, and makes it a backup when all of that is stored. What was
 * written before a failure is no part of any backup, and goes with the next pruning. @throws StoreError, and what the source throws
 */
export async function takeBackup(settings: BackupSettings): Promise<Backup> {
  return new BackupRun(settings).take()
}

class BackupRun {
  readonly #settings: BackupSettings
  readonly #pace: Pace
  #known = new KnownPartitions(null)
  /** Partitions of which this run has read all that it must read anew. */
  readonly #readAnew = new Set<string>()
  /** Names of topics that are compacted. */
  readonly #compacted = new Set<string>()
  /** The packs that this run has written. */
  readonly #packs: PackRef[] = []
  #writer: PackWriter | null = null
  #nextOrder = 1
  #newBytes = 0
  #doneCount = 0
  #totalCount = 0

  constructor(settings: BackupSettings) {
    this.#settings = settings
    this.#pace = new Pace(settings.environment, settings.bytesPerSecond)
  }

  async take(): Promise<Backup> {
    const { repository, lock } = this.#settings
    const previous = await repository.latest()
    if (previous !== null) {
      await this.#assertThere(previous.packs)
      this.#goOnFrom(previous)
    }
    const cut = await this.#copied(previous)
    const backup = await this.#backupOf(cut, previous)
    await this.#assertThere(backup.packs)
    if (!lock.isHeld)
      throw new StoreError(
        'locked',
        `lost the lock on backup repository ${repository.store.url}; another process is writing to it`,
      )
    await repository.commit(backup)
    return backup
  }

  /** Somebody may have deleted files at the place, also since this run began: what needs them would be no backup. @throws StoreError */
  async #assertThere(packs: readonly PackRef[]): Promise<void> {
    const [lost] = (await this.#settings.repository.lostPacks(packs)).values()
    if (lost !== undefined)
      throw new StoreError(
        'missing',
        `${lost}, so new backups in this repository would be incomplete; back up to a new repository`,
      )
  }

  /** Takes up what the last backup has. */
  #goOnFrom(previous: Backup): void {
    const { partitions, packs } = previous
    this.#known = new KnownPartitions(previous)
    // Numbers never come again for those to whom only later ones count.
    for (const { order } of packs) this.#nextOrder = Math.max(this.#nextOrder, order + 1)
    for (const { since } of partitions) this.#nextOrder = Math.max(this.#nextOrder, since)
  }

  /** The cut of which everything is stored by now. */
  async #copied(previous: Backup | null): Promise<Cut> {
    const { repository, source, environment, isPartial } = this.#settings
    for (let cutCount = 1; ; cutCount++) {
      const cut = await source.cut(isPartial)
      if (previous !== null && previous.clusterId !== cut.clusterId)
        throw new StoreError(
          'refused',
          `repository ${repository.store.url} holds backups of cluster ${previous.clusterId}, but this is cluster ${cut.clusterId}; use a separate repository for each cluster`,
        )
      const compacted = await source.tombstoneMs([...new Set(cut.partitions.map(({ topic }) => topic))])
      for (const topic of compacted.keys()) this.#compacted.add(topic)
      const moved = await this.#copy(cut, compacted, this.#stalePartitions(previous, compacted))
      if (moved.size === 0) return cut
      // Where nothing else is in the way than the last time, more patience is in vain.
      const wereBehind = [...moved.keys()].every((partition) => this.#known.wasBehind(partition))
      if (cutCount === CUTS_MAX || (isPartial && wereBehind)) return this.#without(moved, cut)
      await new Promise<void>((resolve) => environment.setTimer(cutCount * CUT_AGAIN_MS, resolve))
    }
  }

  /** The cut without partitions that can't be read. @throws MovedError where it needs them */
  #without(moved: Moved, cut: Cut): Cut {
    for (const [{ topic }, error] of moved)
      if (!this.#settings.isPartial || isReservedTopic(topic)) throw error
    return {
      ...cut,
      partitions: cut.partitions.filter((partition) => !moved.has(partition)),
      leftOut: [...cut.leftOut, ...moved.keys()],
    }
  }

  /**
   * Partitions of compacted topics that are to be read anew: a tombstone may have come and gone since they were read, which has taken a record that is
   * in the repository. Half of the time that they stay is left for reading.
   */
  #stalePartitions(previous: Backup | null, compacted: CompactedTopics): ReadonlySet<string> {
    if (previous === null) return new Set()
    const ageMs = Math.abs(this.#settings.environment.wallMs() - previous.takenAtMs)
    const stale = previous.partitions.filter(({ topic, isBehind }) => {
      const ms = compacted.get(topic)
      return ms !== undefined && (isBehind || ageMs > ms / 2)
    })
    return new Set(stale.map(keyOf))
  }

  async #plan(cut: Cut, stale: ReadonlySet<string>, moved: Moved): Promise<PlannedRead[]> {
    const sorted = [...cut.partitions].sort(comparePartitions)
    const planned = await inFew(sorted, async (partition): Promise<PlannedRead | null> => {
      const key = keyOf(partition)
      try {
        if ((stale.has(key) && !this.#readAnew.has(key)) || !(await this.#isGrown(partition)))
          return { partition, from: partition.startOffset, isAnew: true }
        const { endOffset } = this.#known.get(partition)!
        return endOffset < partition.endOffset ? { partition, from: endOffset, isAnew: false } : null
      } catch (error) {
        if (!(error instanceof MovedError)) throw error
        moved.set(partition, error)
        return null
      }
    })
    return planned.filter((read) => read !== null)
  }

  /** Whether a log goes on behind what is known of it. One that went on with a copy that lacked something, or was begun anew, does not. */
  async #isGrown(partition: CutPartition): Promise<boolean> {
    const known = this.#known.get(partition)
    if (known === undefined) return false
    const { endOffset, leaderEpoch, lastEpoch } = known
    if (endOffset < partition.startOffset || endOffset > partition.endOffset) return false
    if (leaderEpoch === partition.leaderEpoch) return true
    // An epoch without records may be forgotten: that of the last record is not, and with it the log has all before (log matching, Raft §5.3).
    const end = lastEpoch < 0 ? null : await this.#settings.source.endOfEpoch(partition, lastEpoch)
    return end !== null && end >= endOffset
  }

  /** Reads and stores. Resolves to the partitions for which another cut is needed. */
  async #copy(cut: Cut, compacted: CompactedTopics, stale: ReadonlySet<string>): Promise<Moved> {
    const { source } = this.#settings
    const moved: Moved = new Map()
    try {
      const reads = await this.#plan(cut, stale, moved)
      this.#totalCount = this.#doneCount
      for (const { partition, from } of reads) this.#totalCount += partition.endOffset - from
      await takeInOrder(
        reads,
        ({ partition, from }, lane) => source.read(partition, from, lane),
        async (read, batches) => {
          const error = await this.#store(read, batches)
          if (error !== null) moved.set(read.partition, error)
        },
      )
      await this.#endPack()
      const read = reads.map(({ partition }) => partition).filter(({ topic }) => compacted.has(topic))
      for (const partition of await this.#overtaken(read))
        moved.set(
          partition,
          new MovedError(
            `partition ${partition.topic} [${partition.partition}] was compacted while the backup was reading it`,
          ),
        )
      return moved
    } catch (error) {
      await this.#writer?.abandon()
      throw error
    }
  }

  /**
   * Partitions that were compacted beyond the cut, or may have been: a record that is in the cut may have gone before it was read, since there is a
   * later one of its key, which is not. The next cut has that one.
   */
  async #overtaken(read: readonly CutPartition[]): Promise<readonly CutPartition[]> {
    if (read.length === 0) return []
    const now = new Map((await this.#settings.source.compactions()).map((known) => [keyOf(known), known]))
    return read.filter((partition) => {
      const known = now.get(keyOf(partition))
      return known?.leaderEpoch !== partition.leaderEpoch || known.compactedTo > partition.endOffset
    })
  }

  /** Returns null, or why it could not be read to its end. */
  async #store(read: PlannedRead, pieces: AsyncIterable<ReadBatches>): Promise<MovedError | null> {
    const { partition, from, isAnew } = read
    const { leaderEpoch, startOffset, endOffset } = partition
    const before = isAnew ? null : this.#known.get(partition)!
    let since = before?.since
    let lastEpoch = before?.lastEpoch ?? -1
    let at = from
    let writer: PackWriter | null = null
    const noted = (): void => {
      const order = since ?? this.#nextOrder
      this.#known.note(partition, { startOffset, endOffset: at, leaderEpoch, since: order, lastEpoch })
    }
    try {
      for await (const { bytes, to, lastEpoch: epoch, release } of pieces) {
        if (writer !== null && writer.byteLength + bytes.length > PACK_BYTES_MAX) {
          writer.end(at)
          writer = null
          await this.#endPack()
        }
        if (writer === null) {
          writer = this.#openPack()
          writer.begin(partition, at)
          since ??= this.#nextOrder - 1
        }
        await writer.write(bytes, release)
        this.#told(to - at, bytes.length)
        at = to
        lastEpoch = epoch
        await this.#pace.moved(bytes.length)
      }
    } catch (error) {
      if (!(error instanceof MovedError)) throw error
      writer?.end(at)
      noted()
      return error
    }
    // Compaction may have left nothing before the end.
    at = endOffset
    writer?.end(at)
    noted()
    this.#readAnew.add(keyOf(partition))
    return null
  }

  #told(count: number, byteLength: number): void {
    this.#doneCount += count
    this.#newBytes += byteLength
    const { onProgress } = this.#settings
    onProgress?.({ doneCount: this.#doneCount, totalCount: this.#totalCount, newBytes: this.#newBytes })
  }

  #openPack(): PackWriter {
    const { repository, environment } = this.#settings
    const random = (count: number): Buffer => environment.randomBytes(count)
    this.#writer ??= new PackWriter(repository.store, random, this.#nextOrder++)
    return this.#writer
  }

  async #endPack(): Promise<void> {
    if (this.#writer === null) return
    this.#packs.push(await this.#writer.finish())
    this.#writer = null
  }

  /** The backup of a cut, for which the packs of the last one are put in order: only now is it sure that there will be one. */
  async #backupOf(
    { clusterId, takenAtMs, partitions: cut, leftOut }: Cut,
    previous: Backup | null,
  ): Promise<Backup> {
    const { repository, environment } = this.#settings
    const whole = cut.map((partition): BackedPartition => {
      const { topic, topicId, partition: index, leaderEpoch, startOffset, endOffset } = partition
      const { since, lastEpoch } = this.#known.get(partition)!
      return {
        ...{ topic, topicId, partition: index, leaderEpoch, startOffset, endOffset, since, lastEpoch },
        isBehind: false,
      }
    })
    const unwanted = this.#known.revert(leftOut, this.#compacted)
    const partitions = [...whole, ...leftOut.map((partition) => this.#known.behind(partition))]
    const nowMs = environment.wallMs()
    const { packs: before = [], sweptAtMs = nowMs } = previous ?? {}
    const random = (count: number): Buffer => environment.randomBytes(count)
    const kept = await keepUp(repository.store, { packs: before, partitions, sweptAtMs }, nowMs, random)
    const added = await packsWithout(repository.store, this.#packs, { unwanted, partitions }, random)
    const packs = [...kept.packs, ...added]
    return {
      ...{ sequence: (previous?.sequence ?? 0) + 1, clusterId, takenAtMs, sweptAtMs: kept.sweptAtMs },
      partitionCount: partitions.length,
      byteLength: packs.reduce((sum, { byteLength }) => sum + byteLength, 0),
      newBytes: this.#newBytes,
      ...behindOf(partitions),
      ...{ packs, partitions },
    }
  }
}
