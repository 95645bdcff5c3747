import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { uuidFromString } from '../../base/uuid.ts'
import {
  archiveStateName,
  archiveStateNames,
  archiveStateOf,
  archiveStatesOf,
} from '../archive/archive-state.ts'
import { ARCHIVE_STATES, partitionOfState } from '../metadata/archive-entry.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { ARCHIVE_EPOCH_CONFIG, archiveEpochOf } from '../options/tiered-configs.ts'
import type { Partition } from '../partition/partition.ts'
import { type Pass, type PassContext, StatePass, unlistedPass } from './archive-passes.ts'
import { markOf } from './archive-steps.ts'
import { ErasureTurns, type Obstacle } from './erasure-turns.ts'
import type { ErasureContext, ErasureRun, ErasureWorker, UnledCopy } from './erasure-worker.ts'
import { endOffsetOf, erasureOf, type StoredErasure } from './stored-erasure.ts'

const RETRY_MS = 30_000
const FAILURE_MESSAGE = 'failed to erase archived records'
/**
 * With an owner's name, the item of `unlistedPass`, so that no owner waits for the pass of another. Every other item is
 * the name of an `ArchiveState`.
 */
const UNLISTED_PREFIX = 'unlisted:'
const isUnlisted = (item: string) => item.startsWith(UNLISTED_PREFIX)

/** A pass that has begun, and the requests that it serves. */
interface RunningPass {
  readonly steps: Pass
  readonly ids: readonly string[]
}

/**
 * Schedules the passes that replace archived objects. A partition's leader erases the folders of its states. The controller
 * erases those of deleted topics, and those that no state lists. Each turn handles one object.
 */
export class ArchiveEraser implements ErasureWorker {
  readonly kind = 'archive'
  readonly scope = 'leader'
  readonly turns: ErasureTurns<string>
  readonly #context: ErasureContext
  readonly #replicas: ErasureWorker
  readonly #log: LogThrottle
  /** By item. */
  readonly #passes = new Map<string, RunningPass>()
  /** The IDs of the requests that were in a failed pass. Each gets its own passes, so that it cannot hold up the others. */
  readonly #separated = new Set<string>()

  constructor(context: ErasureContext, replicas: ErasureWorker) {
    this.#context = context
    this.#replicas = replicas
    this.#log = new LogThrottle(context.logger, context.environment)
    this.turns = new ErasureTurns<string>(context, {
      failure: { level: 'error', message: FAILURE_MESSAGE, retryMs: RETRY_MS },
      itemsOf: (erasure) => this.#itemsOf(erasure),
      check: (item, erasure) => this.#check(item, erasure),
      take: (item, erasure, run) => this.#take(item, erasure, run),
      fieldsOf: (item) => this.#fieldsOf(item),
    })
  }

  appliesTo({ kind }: StoredErasure, { configs }: TopicImage): boolean {
    return kind === 'keys' && (archiveEpochOf(configs) !== null || configs.has(ARCHIVE_EPOCH_CONFIG))
  }

  doneToken(erasure: StoredErasure, partition: Partition): number | null {
    if (!partition.replica.isReadyLeader || this.#uploadObstacle(erasure, partition) !== null) return null
    const { image } = this.#context.metadata
    const lastEpoch = Number(image.topicsById.get(partition.topicId)?.configs.get(ARCHIVE_EPOCH_CONFIG)) || 0
    let folderCount = 0
    for (let epoch = 0; epoch <= lastEpoch; epoch++) {
      const name = archiveStateName(partition.topicId, epoch, partition.index)
      if (ARCHIVE_STATES.isInvalid(image, name)) return null
      const state = archiveStateOf(image, name)
      if (markOf(state, erasure).kind !== 'done') return null
      folderCount += state?.folders.length ?? 0
    }
    return folderCount
  }

  unledCopies(erasure: StoredErasure): UnledCopy[] {
    const { image } = this.#context.metadata
    if (erasure.kind === 'services') return []
    const unlisted = this.#hasArchive
      ? [{ topic: null, partition: null, isDone: erasure.areUnlistedErased }]
      : []
    if (erasure.topics.every(({ id }) => image.topicsById.has(uuidFromString(id)!))) return unlisted
    const deleted = [...archiveStatesOf(image)]
      .filter((found) => !image.topicsById.has(found.topicId) && endOffsetOf(erasure, found) !== null)
      .map(({ state, index }) => ({
        topic: state.topic,
        partition: index,
        isDone: markOf(state, erasure).kind === 'done',
      }))
    return [...unlisted, ...deleted]
  }

  run(run: ErasureRun): Promise<void> {
    const { archive } = this.#context
    if (archive.loaded !== null) archive.loaded.context.isErasedFrom = this.#isErasedFrom
    const openIds = new Set(run.open.map(({ id }) => id))
    for (const id of this.#separated) if (!openIds.has(id)) this.#separated.delete(id)
    for (const [item, { ids }] of this.#passes)
      if (!this.#isResponsibleFor(item) || !ids.some((id) => openIds.has(id))) this.#passes.delete(item)
    return this.turns.poll(run)
  }

  /** A topic that is not tiered can have been so in a discarded history, so any archive counts. */
  get #hasArchive(): boolean {
    const { archive, metadata } = this.#context
    return archive.loaded !== null || archiveStateNames(metadata.image).length > 0
  }

  readonly #isErasedFrom = (id: string, partition: Partition, offset: number): boolean => {
    const erasure = erasureOf(this.#context.metadata.image, id)
    if (erasure === null || offset >= (endOffsetOf(erasure, partition) ?? 0)) return true
    return this.#replicas.doneToken(erasure, partition) !== null
  }

  #itemsOf(erasure: StoredErasure): string[] {
    if (erasure.kind === 'services' || !this.#hasArchive) return []
    const covered = [...archiveStatesOf(this.#context.metadata.image)].filter(
      (found) => endOffsetOf(erasure, found) !== null,
    )
    return [UNLISTED_PREFIX + erasure.owner, ...covered.map(({ name }) => name)]
  }

  /** Returns the local replica of an item's partition. It is null if the item has no partition, or its topic is deleted. */
  #partitionOf(item: string): Partition | undefined | null {
    const { metadata, registry } = this.#context
    const found = isUnlisted(item) ? null : partitionOfState(item)
    return found && metadata.image.topicsById.has(found.topicId)
      ? registry.getById(found.topicId, found.index)
      : null
  }

  #isResponsibleFor(item: string): boolean {
    const partition = this.#partitionOf(item)
    return partition === null
      ? this.#context.metadata.isActiveController
      : partition?.replica.isReadyLeader === true
  }

  #fieldsOf(item: string) {
    const { image } = this.#context.metadata
    const state =
      isUnlisted(item) || ARCHIVE_STATES.isInvalid(image, item) ? null : archiveStateOf(image, item)
    return state === null ? {} : { topic: state.topic, partition: partitionOfState(item)!.index }
  }

  #check(item: string, erasure: StoredErasure): 'done' | 'due' | Obstacle {
    if (erasure.kind === 'services' || !this.#isResponsibleFor(item)) return 'done'
    if (isUnlisted(item)) {
      // `erasure` is from the last poll, so it lacks the mark of a pass that has just ended.
      const isErased = erasureOf(this.#context.metadata.image, erasure.id)?.areUnlistedErased ?? true
      return isErased || item !== UNLISTED_PREFIX + erasure.owner ? 'done' : 'due'
    }
    if (endOffsetOf(erasure, partitionOfState(item)!) === null) return 'done'
    if (markOf(archiveStateOf(this.#context.metadata.image, item), erasure).kind === 'done') return 'done'
    const partition = this.#partitionOf(item)
    return (partition && this.#uploadObstacle(erasure, partition)) ?? 'due'
  }

  /**
   * Returns null if no upload can add the request's records any more. The local pass has closed each segment that had one.
   * Once these are archived, a former leader's upload finds its key in use.
   */
  #uploadObstacle(erasure: StoredErasure, partition: Partition): Obstacle | null {
    const { archive, config, log } = partition
    if (this.#replicas.doneToken(erasure, partition) === null)
      return { reason: 'the leader has not erased its own replica yet' }
    if (config.archiveEpoch === null || config.isArchiveReadOnly) return null
    const status = archive?.status
    const closedEnd = Math.min(endOffsetOf(erasure, partition)!, log.batches.segments.active.baseOffset)
    if (status && Math.max(status.endOffset ?? 0, status.localStartOffset) >= closedEnd) return null
    return { reason: archive?.error ?? 'the leader has not uploaded its closed segments yet' }
  }

  async #take(item: string, erasure: StoredErasure, run: ErasureRun): Promise<Obstacle | null> {
    // A request that comes during a pass helps to finish it, and then starts its own.
    const pass = this.#passes.get(item) ?? this.#startPass(item, erasure, run)
    try {
      if ((await pass.steps.next()).done) this.#passes.delete(item)
      return null
    } catch (error) {
      rethrowAssertion(error)
      this.#passes.delete(item)
      if (run.isStopped() || !this.#isResponsibleFor(item)) return { reason: 'the leader changed' }
      for (const id of pass.ids) this.#separated.add(id)
      // The cause may be another request, about which this one must learn nothing.
      if (pass.ids.some((id) => id !== erasure.id)) return null
      this.turns.failureCount++
      const reason = messageOf(error)
      this.#log.log('error', FAILURE_MESSAGE, { id: erasure.id, ...this.#fieldsOf(item), reason })
      return { reason, retryMs: RETRY_MS }
    }
  }

  #startPass(item: string, erasure: StoredErasure, run: ErasureRun): RunningPass {
    const canJoin = (other: StoredErasure) =>
      !this.#separated.has(erasure.id) && !this.#separated.has(other.id) && this.#check(item, other) === 'due'
    const due = run.open.filter((other) => other.id === erasure.id || canJoin(other))
    const throttle = async (bytes: number): Promise<void> => {
      await run.throttle(bytes)
      if (run.isStopped() || !this.#isResponsibleFor(item)) throw new Error('the leader changed')
    }
    const pass = {
      steps: this.#steps(item, { due, filter: run.filter(), throttle }),
      ids: due.map(({ id }) => id),
    }
    this.#passes.set(item, pass)
    return pass
  }

  async *#steps(item: string, work: Omit<PassContext, 'archive'>): Pass {
    const { archive, metadata } = this.#context
    if (archive.loaded === null) throw new Error('this broker has no remote.storage.url')
    const context = { ...work, archive: archive.loaded.context }
    if (isUnlisted(item)) return yield* unlistedPass(context)
    const partition = this.#partitionOf(item)
    const epoch = partition?.config.archiveEpoch ?? null
    const isLive =
      !!partition && epoch !== null && item === archiveStateName(partition.topicId, epoch, partition.index)
    const newestEnd = isLive
      ? {
          kind: 'live' as const,
          offset: await partition.archive!.confirmEndOffset(),
          isUploading: !partition.config.isArchiveReadOnly,
        }
      : { kind: 'unknown' as const }
    const state = archiveStateOf(metadata.image, item)
    // The state can have changed meanwhile. The next turn then checks again which requests are due.
    const isDue = (erasure: StoredErasure) => this.#check(item, erasure) === 'due'
    if (state !== null && work.due.every(isDue)) yield* new StatePass(context, item, state, newestEnd).run()
  }
}
