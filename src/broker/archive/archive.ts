import { rethrowAssertion } from '../../base/assert.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { messageOf } from '../../base/errors.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { decodeText } from '../../base/text.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { readFileIfExists } from '../../storage/files/file-system.ts'
import { parseEncryptionKey } from '../../storage/objects/encrypted-store.ts'
import { isStoreError, type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import { openObjectStore } from '../../storage/objects/open-store.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { isErasureChange } from '../metadata/erasures.ts'
import { isReservedTopic } from '../metadata/internal-topics.ts'
import type { Partition } from '../partition/partition.ts'
import { ArchiveAdmin } from './archive-admin.ts'
import { cleanArchive } from './archive-cleaner.ts'
import type { ArchiveContext, ArchiveDependencies } from './archive-context.ts'
import { expectedArchiveId, identifyArchive } from './archive-identity.ts'
import { tieredPartitionsOf } from './archive-state.ts'
import { ArchiveStore } from './archive-store.ts'
import { BlockCache } from './block-cache.ts'
import { DownloadThrottle } from './download-throttle.ts'
import { KeptErasures } from './kept-erasures.ts'
import { TieredLog } from './tiered-log.ts'

const POLL_INTERVAL_MS = 1_000
const OPEN_RETRY_MS = 5_000
const CONCURRENT_LISTINGS = 8
/** Each upload holds one object in memory. */
const CONCURRENT_UPLOADS = 4
/** The memory that finished uploads and responses keep for the next ones. */
const IDLE_BUFFER_BYTES = 128 * 1024 * 1024

/** Tiered storage on one broker: uploads and reads for the partitions that it leads, and deletions on the controller. */
export class Archive {
  readonly context: ArchiveContext
  readonly admin: ArchiveAdmin
  readonly #tasks: readonly PeriodicTask[]
  /** The ID of the archive that this broker has opened, or null. */
  #openedId: string | null = null
  #openError: Error | null = null
  #isOpening = false

  private constructor(dependencies: ArchiveDependencies, store: ArchiveStore) {
    const { environment, metadata, logger, options, registry } = dependencies
    const rateMax = dynamicOption('remote.log.manager.fetch.max.bytes.per.second', options, metadata)
    const throttle = new DownloadThrottle(environment, () =>
      rateMax() < Number.MAX_SAFE_INTEGER ? rateMax() : null,
    )
    const erasures = new KeptErasures(metadata)
    const cache = new BlockCache(store, environment, throttle, erasures)
    this.context = {
      environment,
      metadata,
      store,
      cache,
      erasures,
      log: new LogThrottle(logger, environment),
      listingSlots: new ByteBudget(CONCURRENT_LISTINGS),
      uploadSlots: new ByteBudget(CONCURRENT_UPLOADS),
      bufferPool: new BufferPool(IDLE_BUFFER_BYTES),
      isErasedFrom: () => false,
      failures: { upload: 0, read: 0, delete: 0 },
    }
    this.admin = new ArchiveAdmin(this.context, dependencies)
    // Another broker may have replaced objects whose blocks this one has read as their leader.
    metadata.subscribe((change) => {
      if (isErasureChange(change)) cache.forget()
    })
    const poll = (): void => {
      cache.expire()
      let producedBytes = 0
      for (const partition of registry.partitions()) {
        partition.archive?.poll()
        if (!isReservedTopic(partition.topic)) producedBytes += partition.traffic.producedBytes
      }
      throttle.sample(producedBytes)
    }
    const clean = () => cleanArchive(this.context, options.get('remote.delete.delay.ms'))
    this.#tasks = [
      new PeriodicTask(environment, POLL_INTERVAL_MS, poll).start(),
      new PeriodicTask(environment, options.get('log.retention.check.interval.ms'), clean).start(),
      new PeriodicTask(environment, OPEN_RETRY_MS, () => this.#open()).start(),
    ]
  }

  /**
   * Reads the encryption key and loads the store's client. The first request is sent in the background.
   * @throws StoreError `rejected` if the key file is missing or invalid
   */
  static async open(dependencies: ArchiveDependencies): Promise<Archive> {
    const { options, environment, archiveStore, metadata } = dependencies
    const url = options.get('remote.storage.url')
    const store = url === null ? NO_STORE : (archiveStore ?? (await openObjectStore(url, {}, environment)))
    const archive = new Archive(
      dependencies,
      new ArchiveStore(store, await readKey(dependencies), environment, () => metadata.image.clusterId),
    )
    void archive.#open()
    return archive
  }

  /**
   * Reports a wrong URL, wrong credentials or an adoption at startup, since the first upload can be days away, and again when the
   * cluster chooses another archive. It does not stop the broker, because the error can be temporary.
   */
  async #open(): Promise<void> {
    const { store, metadata, log } = this.context
    if (this.#isOpening) return
    this.#isOpening = true
    try {
      const isOpen = this.#openError === null && this.#openedId !== null
      if (isOpen && this.#openedId === expectedArchiveId(metadata.image)) return
      // A broker that starts before the controller has no problem with its archive.
      if (!(await metadata.barrier.pass())) return
      const id = await identifyArchive(this.context)
      await store.probe()
      await store.requireOwner(`${metadata.image.clusterId}/`)
      this.#openedId = id
      this.#openError = null
      log.log('info', 'opened the archive', { url: store.url, id })
    } catch (error) {
      rethrowAssertion(error)
      const reason = messageOf(error)
      if (!this.#tasks[0]!.isClosed && reason !== this.#openError?.message)
        log.log('error', 'failed to open the archive', { reason })
      this.#openError = error instanceof Error ? error : new Error(reason)
    } finally {
      this.#isOpening = false
    }
  }

  /** Why this broker cannot use the cluster's archive, or null. An outage counts only if a topic is tiered. */
  get problem(): string | null {
    const error = this.#openError
    const isUsed = () => !tieredPartitionsOf(this.context.metadata.image).next().done
    return error !== null && (isStoreError(error, 'rejected') || isUsed()) ? error.message : null
  }

  createTier(partition: Partition): TieredLog {
    return new TieredLog(partition, this.context)
  }

  close(): void {
    for (const task of this.#tasks) task.close()
    this.context.store.close()
  }
}

async function readKey({ options, fileSystem }: ArchiveDependencies): Promise<Buffer | null> {
  const path = options.get('remote.storage.key.file')
  // Without a URL, this runs when another broker turns tiering on, and an error would stop the process.
  if (path === null || options.get('remote.storage.url') === null) return null
  const bytes = await readFileIfExists(fileSystem, path)
  const key =
    bytes && parseEncryptionKey(decodeText(bytes, path, (message) => new StoreError('rejected', message)))
  if (key !== null) return key
  const advice = "create it with 'openssl rand -base64 32'"
  throw new StoreError(
    'rejected',
    `remote.storage.key.file ${path} is missing or is not a 32-byte key: ${advice}`,
  )
}

const rejectRequest = () =>
  Promise.reject(
    new StoreError('rejected', 'the cluster has tiered topics, but this broker has no remote.storage.url'),
  )

/** The store of a broker whose operator has left out the URL. Local records are then kept. */
const NO_STORE: ObjectStore = {
  url: 'remote.storage.url',
  put: rejectRequest,
  get: rejectRequest,
  versionOf: rejectRequest,
  delete: rejectRequest,
  lock: rejectRequest,
  probe: rejectRequest,
  listUploads: rejectRequest,
  scan: () => ({ [Symbol.asyncIterator]: () => ({ next: rejectRequest }) }),
}
