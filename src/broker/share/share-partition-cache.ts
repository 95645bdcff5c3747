import { textBytes } from '../../base/byte-account.ts'
import { chunksOf, getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { MemoryAccount, MemoryPool } from '../../base/memory-pool.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask, sleep, withTimeout } from '../../base/timing.ts'
import { type ApiError, apiError } from '../../protocol/error-codes.ts'
import type { GroupSettingsLookup } from '../options/group-settings.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import { PartitionShareLog, ShareReadContext } from './partition-share-log.ts'
import type { ShareCounters } from './share-counters.ts'
import { SharePartition, type SharePartitionOptions } from './share-partition.ts'
import { partitionKey, type ShareSession } from './share-sessions.ts'
import type { ShareStateClient } from './state/share-state-client.ts'
import type { SharePartitionId, ShareStateWrite } from './state/share-state-store.ts'

/** The dependencies of all share-partitions of a broker. */
export interface SharePartitionCacheOptions {
  readonly store: ShareStateClient
  readonly settingsOf: GroupSettingsLookup
  readonly passBarrier: SharePartitionOptions['passBarrier']
  readonly environment: Environment
  readonly batchThreads: BatchWorkerPool
  readonly counters: ShareCounters
  readonly memory: MemoryPool
}

interface Entry {
  readonly id: SharePartitionId
  /** The account of the user whose fetch loaded the share-partition. */
  readonly memory: MemoryAccount
  /** Null while the state is loading. */
  share: SharePartition | null
  loaded: Promise<ApiError | null> | null
  /** Whether a request has used the share-partition since the last sweep. */
  isUsed: boolean
  isInvalidated: boolean
  /** The latest version of the group's state at which the share-partition was found to be current. */
  validVersion: number
}

/** The estimated memory use of a share-partition without its window. */
const ENTRY_BYTES = 2048
const SWEEP_INTERVAL_MS = 60_000
/** The delay before a failed load is reported. Clients retry immediately. */
const LOAD_FAILURE_DELAY_MS = 100
const VALIDATION_INTERVAL_MS = 1_000
const VALIDATION_MS_MAX = 2_000
const VALIDATION_CONCURRENCY = 100

const UNINITIALIZED = apiError(
  'UNKNOWN_TOPIC_OR_PARTITION',
  'The share group does not consume this partition',
)
const UNAVAILABLE = apiError('NOT_LEADER_OR_FOLLOWER', 'The share state is unavailable; retry the request')
const NO_MEMORY = apiError(
  'KAFKA_STORAGE_ERROR',
  'The user or broker has reached its part of group.share.memory.max.bytes',
)

/** The share-partitions that this broker serves. They load on their first fetch, and unload when idle. */
export class SharePartitionCache {
  readonly #options: SharePartitionCacheOptions
  readonly #readContext: ShareReadContext
  /** The entries by group ID and `partitionKey`. */
  readonly #groups = new Map<string, Map<string, Entry>>()
  /** The monotonic time at which each value of `#groups` needs its next validation. */
  readonly #validationDueMs = new WeakMap<object, number>()
  readonly #validatedSessions = new WeakSet<ShareSession>()
  readonly #timers: SharePartitionOptions['environment']
  readonly #sweeper: PeriodicTask

  constructor(options: SharePartitionCacheOptions) {
    this.#options = options
    this.#readContext = new ShareReadContext(options.environment, options.batchThreads)
    this.#timers = timeSlicedTimers(options.environment)
    this.#sweeper = new PeriodicTask(options.environment, SWEEP_INTERVAL_MS, () => this.#sweep()).start()
    options.store.onInvalidated(({ groupId, topicId, partition }) => {
      const entry = this.#groups.get(groupId)?.get(partitionKey(topicId, partition))
      if (entry === undefined) return
      entry.isInvalidated = true
      entry.share?.close()
    })
  }

  /** Returns the share-partition with this `partitionKey` if it was loaded in the current leader epoch. */
  get(groupId: string, key: string): SharePartition | null {
    const entry = this.#groups.get(groupId)?.get(key)
    if (entry === undefined || entry.share === null) return null
    entry.isUsed = true
    if (entry.share.isOpen) return entry.share
    entry.share.close()
    return null
  }

  /** Loads a share-partition that `get` did not return. Resolves to null, or to an error that clients retry. */
  async load(groupId: string, partition: Partition, user: string | null): Promise<ApiError | null> {
    const loading = this.#groups.get(groupId)?.get(partitionKey(partition.topicId, partition.index))?.loaded
    const error = await (loading ?? this.#add(groupId, partition, this.#options.memory.of(user)))
    if (error !== null) await sleep(this.#options.environment, LOAD_FAILURE_DELAY_MS)
    return error
  }

  /**
   * Unloads a group's share-partitions whose state was reset or deleted, because the notification may have been
   * lost (ADR 77). Queries the state for each new session, and otherwise once per interval. Resolves to null,
   * or to an error that clients retry.
   */
  async validate(session: ShareSession): Promise<ApiError | null> {
    const { environment } = this.#options
    const entries = this.#groups.get(session.groupId)
    if (entries !== undefined) {
      const nowMs = environment.monotonicMs()
      if (this.#validatedSessions.has(session) && nowMs < this.#validationDueMs.get(entries)!) return null
      this.#validationDueMs.set(entries, nowMs + VALIDATION_INTERVAL_MS)
      const unloaded = this.#unloadStale(session.groupId, [...entries.values()])
      if (!(await withTimeout(environment, VALIDATION_MS_MAX, unloaded, false))) {
        this.#validationDueMs.set(entries, 0)
        await sleep(environment, LOAD_FAILURE_DELAY_MS)
        return UNAVAILABLE
      }
    }
    this.#validatedSessions.add(session)
    return null
  }

  /** Resolves to false if the state is unavailable. Needs one query unless the group's version has changed. */
  async #unloadStale(groupId: string, entries: readonly Entry[]): Promise<boolean> {
    const { store, environment } = this.#options
    for (const { share, loaded } of entries) if (share === null) await loaded
    const group = await store.query({ kind: 'version', groupId })
    if ('error' in group) return group.error === 'uninitialized'
    const check = async (entry: Entry): Promise<boolean> => {
      const stored = await store.query({ kind: 'header', ...entry.id })
      if ('error' in stored && stored.error !== 'uninitialized') return false
      if ('error' in stored || stored.stateEpoch !== entry.share?.stateEpoch) entry.share?.close()
      entry.validVersion = group.version
      return true
    }
    const timeSlice = new TimeSlice(environment)
    const suspects = entries.filter(({ validVersion }) => validVersion !== group.version)
    for (const chunk of chunksOf(suspects, VALIDATION_CONCURRENCY)) {
      if ((await Promise.all(chunk.map(check))).includes(false)) return false
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return true
  }

  close(): void {
    this.#sweeper.close()
    for (const entries of this.#groups.values()) for (const { share } of entries.values()) share?.close()
  }

  #add(groupId: string, partition: Partition, memory: MemoryAccount): Promise<ApiError | null> | ApiError {
    const { counters, environment } = this.#options
    const bytes = ENTRY_BYTES + textBytes(groupId)
    if (!memory.fits(bytes)) return NO_MEMORY
    const key = partitionKey(partition.topicId, partition.index)
    const entries = getOrCreate(this.#groups, groupId, () => new Map())
    if (entries.size === 0)
      this.#validationDueMs.set(entries, environment.monotonicMs() + VALIDATION_INTERVAL_MS)
    const id = { groupId, topicId: partition.topicId, partition: partition.index }
    const entry: Entry = {
      id,
      memory,
      share: null,
      loaded: null,
      isUsed: true,
      isInvalidated: false,
      validVersion: -1,
    }
    entries.set(key, entry)
    memory.add(bytes)
    counters.partitions++
    const remove = (): void => {
      entries.delete(key)
      if (entries.size === 0) this.#groups.delete(groupId)
      memory.add(-bytes)
      counters.partitions--
    }
    entry.loaded = this.#open(groupId, partition, entry, remove).finally(() => {
      if (entry.share === null) remove()
    })
    return entry.loaded
  }

  async #open(groupId: string, partition: Partition, entry: Entry, onClosed: () => void) {
    const { store, settingsOf } = this.#options
    const settings = () => settingsOf(groupId).share
    const log = new PartitionShareLog(partition, groupId, settings, this.#readContext)
    const state = await store.load(groupId, partition, () => log.chooseStartOffset())
    if (state === 'uninitialized') return UNINITIALIZED
    if (typeof state === 'string' || entry.isInvalidated || this.#sweeper.isClosed) return UNAVAILABLE
    const write = (change: ShareStateWrite) => store.write(entry.id, change)
    entry.share = new SharePartition(
      {
        ...this.#options,
        environment: this.#timers,
        memory: entry.memory,
        log,
        settings,
        write,
        canRouteDeadLetters: () => store.canRouteDeadLetters(entry.id),
        onClosed,
      },
      state,
    )
    return entry.share.isOpen ? null : UNAVAILABLE
  }

  async #sweep(): Promise<void> {
    const timeSlice = new TimeSlice(this.#options.environment)
    for (const entries of this.#groups.values())
      for (const entry of entries.values()) {
        const { share, isUsed } = entry
        entry.isUsed = false
        if (share !== null && (!share.isOpen || (share.isIdle && !isUsed))) share.close()
        if (timeSlice.isExpired) await timeSlice.next()
      }
  }
}

/** Returns timers whose callbacks share a time slice, because locks on many partitions can expire at once. */
function timeSlicedTimers(environment: Environment): SharePartitionOptions['environment'] {
  const queue = new SerialQueue()
  const timeSlice = new TimeSlice(environment)
  const waitForTurn = async () => timeSlice.isExpired && timeSlice.next()
  return {
    monotonicMs: () => environment.monotonicMs(),
    setTimer: (delayMs, callback) =>
      environment.setTimer(delayMs, () => void queue.run(waitForTurn).then(callback)),
  }
}
