import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import { Turn } from '../../base/turn.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { effectiveOverrides } from '../../broker/metadata/internal-configs.ts'
import {
  METADATA_TOPIC,
  METADATA_TOPIC_ID,
  TRANSACTION_TOPIC,
} from '../../broker/metadata/internal-topics.ts'
import { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { topicConfigOf } from '../../broker/options/topic-config.ts'
import { logConfigOf } from '../../broker/partition/log-config-of.ts'
import { producerHooks } from '../../broker/partition/producer-hooks.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { beginRestore, endRestore } from '../../storage/directory/unfinished-restore.ts'
import { partitionName } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { inParallel } from '../../storage/files/in-parallel.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import type { LogConfig } from '../../storage/log/log-config.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import type { BackedPartition, Backup } from '../repository/manifest.ts'
import { readExtents } from '../repository/pack.ts'
import { PackReader } from '../repository/pack-reader.ts'
import { keyOf, LiveExtents } from '../repository/pack-upkeep.ts'
import { type ObjectStore, StoreError } from '../store/object-store.ts'
import { impatientDisk, isForLackOfRoom } from './impatient-disk.ts'
import { OpenTransactions } from './open-transactions.ts'
import { RestoredLog } from './restored-log.ts'
import { applyBatch, checkMetadata, newMetadata } from './restored-metadata.ts'
import { wholeBatches } from './whole-batches.ts'

const TAIL_CACHE_BYTES = 1024 * 1024
/** Bytes that were appended and may not be written yet. */
const UNWRITTEN_BYTES_MAX = 64 * 1024 * 1024

/** The room for what is beside the records: the journal, indexes, snapshots. */
const SPARE_BYTES = 16 * 1024 * 1024
/** How often a disk that hangs is looked at. */
const STALL_LOOK_MS = 100

/** The surroundings of a restore. */
interface RestoreSettings {
  readonly store: ObjectStore
  readonly backup: Backup
  /** Of the data directory that is made: there is nothing in it yet, or it is not there. */
  readonly path: string
  /** The number of the broker that is to have it. */
  readonly nodeId: number
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly logger: Logger
  readonly onProgress?: (doneBytes: number) => void
}

/** The data directory that was made. */
interface Restored {
  readonly clusterId: string
  /** Whether the backup has users or ACLs. Only a broker that is started with its security settings enforces them. */
  readonly isSecured: boolean
  readonly topicCount: number
  readonly partitionCount: number
  readonly byteLength: number
}

/**
 * Makes the data directory of a new cluster with one broker, which is as the other was when the backup was taken. A broker refuses what is left
 * of a restore that was broken off. @throws StoreError, StorageError
 */
export async function restoreBackup(settings: RestoreSettings): Promise<Restored> {
  try {
    return await restoreTo({ ...settings, fileSystem: impatientDisk(settings.fileSystem) })
  } catch (error) {
    throw isForLackOfRoom(error) ? tooSmall(settings.path, settings.backup.byteLength) : error
  }
}

async function restoreTo(settings: RestoreSettings): Promise<Restored> {
  const { fileSystem, path, environment, logger, nodeId } = settings
  await beginRestore(fileSystem, path)
  const { state, byteLength } = await metadataOf(settings)
  if ((await fileSystem.freeBytes(path)) < byteLength + SPARE_BYTES) {
    // Nothing is in it yet: it is as it was.
    await endRestore(fileSystem, path)
    throw tooSmall(path, byteLength)
  }
  const configs = logConfigs(state)
  const hooks = new Map<string, LogHooks>()
  const directory = await DataDirectory.open({
    ...{ path, fileSystem, environment, logger, nodeId },
    clusterId: null,
    isRestore: true,
    tailCache: new TailCache(TAIL_CACHE_BYTES),
    configOf: (topic) => configs(topic),
    hooksOf(topic, partition) {
      const made = producerHooks().hooks
      hooks.set(partitionName(topic, partition), made)
      return made
    },
  })
  const restore = new Restore(settings, state, directory, hooks)
  try {
    const restored = await restore.run()
    await directory.close()
    await endRestore(fileSystem, path)
    return restored
  } catch (error) {
    await directory.close().catch(() => {})
    throw directory.failure ?? error
  }
}

function tooSmall(path: string, byteLength: number): StorageError {
  const needed = Math.ceil((byteLength + SPARE_BYTES) / 1e6)
  return new StorageError(
    'no-space',
    path,
    `not enough disk space: restoring this backup requires ${needed} MB`,
  )
}

/** The metadata of the cluster, as they were at the cut, and how many bytes of records there are. */
async function metadataOf({
  store,
  backup,
  nodeId,
}: RestoreSettings): Promise<{ readonly state: MetadataState; readonly byteLength: number }> {
  const metadata = backup.partitions.find(({ topic }) => topic === METADATA_TOPIC)
  if (metadata?.partition !== 0 || uuidFromString(metadata.topicId) !== METADATA_TOPIC_ID)
    throw new StoreError(
      'damaged',
      'the backup cannot be restored because it does not contain the cluster metadata log',
    )
  const state = new MetadataState(backup.clusterId, nodeId)
  const live = new LiveExtents([metadata])
  const all = new LiveExtents(backup.partitions)
  let byteLength = 0
  for (const pack of backup.packs) {
    const reader = new PackReader(store, pack)
    for (const extent of await readExtents(store, pack)) {
      if (all.ownerOf(pack, extent) !== null) byteLength += extent.byteLength
      if (live.ownerOf(pack, extent) === null) continue
      for await (const batch of wholeBatches(reader.read(extent), `${METADATA_TOPIC} [0]`))
        applyBatch(state, batch, metadata.startOffset)
    }
  }
  checkMetadata(state, backup.partitions)
  return { state, byteLength }
}

/** The configs of logs by topic, as a broker without options of its own has them. */
function logConfigs(state: MetadataState): (topic: string) => LogConfig {
  const options = BrokerOptions.from({})
  const configs = new Map<string, LogConfig>()
  return (topic) => {
    const known = configs.get(topic)
    if (known !== undefined) return known
    const overrides = effectiveOverrides(topic, state.topics.get(topic)?.configs ?? new Map(), options)
    const config = logConfigOf(topicConfigOf(overrides, options, state.dynamicConfigs))
    // Nobody waits for single writes: all of them are synced before the end.
    configs.set(topic, { ...config, durability: 'cached', preallocates: false })
    return configs.get(topic)!
  }
}

class Restore {
  readonly #settings: RestoreSettings
  readonly #state: MetadataState
  readonly #directory: DataDirectory
  readonly #hooks: ReadonlyMap<string, LogHooks>
  readonly #self: ReplicaId
  readonly #logs = new Map<string, RestoredLog>()
  readonly #transactions = new Map<RestoredLog, OpenTransactions>()
  #byteLength = 0
  /** Logs with bytes that may not be written yet, and how many. */
  #unwritten = new Set<RestoredLog>()
  #unwrittenBytes = 0
  #writing: Promise<unknown> = Promise.resolve()

  constructor(
    settings: RestoreSettings,
    state: MetadataState,
    directory: DataDirectory,
    hooks: ReadonlyMap<string, LogHooks>,
  ) {
    this.#settings = settings
    this.#state = state
    this.#directory = directory
    this.#hooks = hooks
    this.#self = replicaIdOf(settings.nodeId, directory.directoryId, FIRST_GENERATION)
  }

  async run(): Promise<Restored> {
    const { backup, environment } = this.#settings
    const turn = new Turn(environment)
    const wanted = backup.partitions.filter((partition) => this.#isWanted(partition))
    await inParallel(wanted, turn, async (partition) => void (await this.#make(partition)))
    await this.#fill(new LiveExtents(wanted))
    await inParallel([...this.#logs.values()], turn, (restored) => restored.end())
    for (const [{ log }, open] of this.#transactions)
      await this.#appendNew(log, open.aborts(environment.wallMs()))
    await this.#writeMetadata(backup.partitions.find(({ topic }) => topic === METADATA_TOPIC)!)
    return {
      clusterId: this.#directory.clusterId,
      isSecured: [...this.#state.access.keys()].some((entry) => /^(?:user|rules):/.test(entry)),
      topicCount: this.#state.topics.size,
      partitionCount: this.#logs.size,
      byteLength: this.#byteLength,
    }
  }

  /** Whether the topic was there at the cut: of one that was being deleted there may be logs still. */
  #isWanted({ topicId, partition }: BackedPartition): boolean {
    const topic = this.#state.topicsById.get(uuidFromString(topicId)!)
    return topic !== undefined && partition < topic.partitions.length
  }

  async #make(backed: BackedPartition): Promise<RestoredLog> {
    const { topic, partition } = backed
    const log = await this.#directory.createPartition({
      ...{ topic, partition, replicaId: this.#self, voters: [this.#self] },
      topicId: uuidFromString(backed.topicId)!,
    })
    const restored = new RestoredLog(
      log,
      this.#hooks.get(partitionName(topic, partition))!,
      backed,
      this.#self,
    )
    this.#logs.set(keyOf(backed), restored)
    if (topic === TRANSACTION_TOPIC) this.#transactions.set(restored, new OpenTransactions())
    return restored
  }

  /** Goes through all packs once: of each partition the earlier records come first. */
  async #fill(live: LiveExtents): Promise<void> {
    const { store, backup, onProgress } = this.#settings
    for (const pack of backup.packs) {
      const reader = new PackReader(store, pack)
      for (const extent of await readExtents(store, pack)) {
        const owner = live.ownerOf(pack, extent)
        if (owner === null) continue
        const restored = this.#logs.get(keyOf(extent))!
        for await (const batch of wholeBatches(reader.read(extent), `${owner.topic} [${owner.partition}]`)) {
          await this.#taking(restored.log)
          if (await restored.append(batch)) this.#transactions.get(restored)?.apply(batch)
          this.#byteLength += batch.length
          this.#unwrittenBytes += batch.length
          this.#unwritten.add(restored)
          if (this.#unwrittenBytes >= UNWRITTEN_BYTES_MAX / 2) await this.#written()
        }
        onProgress?.(this.#byteLength)
      }
    }
    await this.#written()
    await this.#writing
  }

  /** Waits for what was appended before the last call, and begins to wait for what came since. */
  async #written(): Promise<void> {
    const before = this.#writing
    this.#writing = Promise.all([...this.#unwritten].map(({ log }) => this.#flushed(log)))
    // Whoever waits next hears of it.
    this.#writing.catch(() => {})
    this.#unwritten = new Set()
    this.#unwrittenBytes = 0
    await before
  }

  async #writeMetadata(backed: BackedPartition): Promise<void> {
    const restored = await this.#make({ ...backed, startOffset: backed.endOffset })
    await restored.end()
    const batches = newMetadata(this.#state, this.#self, this.#settings.environment.wallMs())
    await this.#appendNew(restored.log, batches)
  }

  /** Appends batches that the backup does not hold to a log that is fully restored. */
  async #appendNew(log: Log, batches: readonly Buffer[]): Promise<void> {
    const { term } = log.marks.last()
    for (const batch of batches) {
      await this.#taking(log)
      stampBatch(batch, 0, log.endOffset, term)
      log.append(batch)
    }
    await this.#flushed(log)
  }

  /** Resolves when a log takes a batch: a disk that hangs is waited for. @throws StorageError for one without room, which a broker would wait for */
  async #taking(log: Log): Promise<void> {
    for (let refusal = log.refusal(); refusal !== null; refusal = log.refusal()) {
      if (refusal !== 'stalled') throw this.#lackOf(log)
      await new Promise<void>((resolve) => this.#settings.environment.setTimer(STALL_LOOK_MS, resolve))
    }
  }

  async #flushed(log: Log): Promise<void> {
    if (!(await log.flushedUnlessFull())) throw this.#lackOf(log)
  }

  #lackOf(log: Log): StorageError {
    const { path, backup } = this.#settings
    if (log.refusal() === 'no-descriptors')
      return new StorageError(
        'no-descriptors',
        path,
        'too many open files; raise the limit with ulimit -n and restore again',
      )
    return tooSmall(path, backup.byteLength)
  }
}
