import { rethrowAssertion } from '../../base/assert.ts'
import { chunksOf, isSameJson, isSameList, sumBy } from '../../base/collections.ts'
import { messageOf } from '../../base/errors.ts'
import { RateThrottle } from '../../base/rate-throttle.ts'
import { PeriodicTask, sleep } from '../../base/timing.ts'
import { uuidFromString, uuidToString } from '../../base/uuid.ts'
import { bareErasure, type Erasure, type ErasureTopic } from '../../model/broker/erasure.ts'
import { ErasureFilter, hashKeys } from '../../storage/erasure/erasure-filter.ts'
import { fetchLogBounds } from '../cluster/log-ranges.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { type ErasureCompletion, TOMBSTONES_WRITTEN } from '../metadata/erasure-entry.ts'
import {
  ERASURE_COMPLETION,
  erasuresToEvict,
  isErasureChange,
  validateErasureSize,
  validateFollowUpLimits,
} from '../metadata/erasures.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { ArchiveEraser } from './archive-eraser.ts'
import { CheckpointEraser } from './checkpoint-eraser.ts'
import { type CopyStatus, ErasureProgress } from './erasure-progress.ts'
import { ErasureTurns, type Obstacle } from './erasure-turns.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { FollowUps } from './follow-ups.ts'
import { ReplicaEraser, soleVoterReserver } from './replica-eraser.ts'
import {
  completedErasureIds,
  disksOf,
  type ErasureDefinition,
  ErasureError,
  erasureConfigs,
  erasureOf,
  markErasure,
  removeErasure,
  replaceErasure,
  type StoredErasure,
  storeErasure,
  validErasuresOf,
} from './stored-erasure.ts'
import { TombstoneWriter } from './tombstone-writer.ts'

const POLL_INTERVAL_MS = 1_000
/** The rate limiter writes the reset of a key, with the key, up to a second after its response. */
const WRITE_BEHIND_MS = 2_000
/** How long a completed request is kept, so that mirrors and backup clients receive it. `erasuresToEvict` can shorten that. */
const COMPLETED_RETENTION_MS = 90 * 24 * 60 * 60 * 1000
const EXPIRY_INTERVAL_MS = 60 * 60 * 1000
const REMOVALS_MAX = 50
/** How often a broker other than the controller collects the progress of a request that waits for tombstones. */
const TOMBSTONE_POLL_MS = 5_000
const LOGGED_COPIES_MAX = 3

/** Erasure on one broker: creates requests, runs the workers, and completes requests while it is the controller. */
export class Erasures {
  readonly context: ErasureContext
  readonly progress: ErasureProgress
  readonly replicas: ReplicaEraser
  /** The failures outside of turns. */
  #failureCount = 0
  readonly #coordinator: ErasureTurns<string>
  readonly #workerTurns: readonly NonNullable<ErasureWorker['turns']>[]
  readonly #throttle: RateThrottle
  readonly #followUps: FollowUps
  readonly #tasks: readonly PeriodicTask[]
  readonly #running = new Set<Promise<void>>()
  readonly #bytesPerSecondMax: () => number
  #run: ErasureRun | null = null
  #isClosed = false

  constructor(context: ErasureContext) {
    this.context = context
    this.#bytesPerSecondMax = dynamicOption(
      'erasure.io.max.bytes.per.second',
      context.options,
      context.metadata,
    )
    this.#throttle = new RateThrottle(context.environment, this.#bytesPerSecondMax)
    this.replicas = new ReplicaEraser(context)
    const workers: readonly ErasureWorker[] = [
      this.replicas,
      new TombstoneWriter(context),
      new CheckpointEraser(context),
      new ArchiveEraser(context, this.replicas),
    ]
    this.#followUps = new FollowUps(this, context)
    this.progress = new ErasureProgress(context, workers, this.#followUps)
    this.#coordinator = new ErasureTurns<string>(context, {
      failure: { level: 'warn', message: 'failed to advance an erasure request', retryMs: POLL_INTERVAL_MS },
      itemsOf: ({ id }) => [id],
      check: (id) => (this.#toAdvance(id) === null ? 'done' : 'due'),
      take: (id) => this.#advance(this.#toAdvance(id)!),
      fieldsOf: () => ({}),
    })
    this.#workerTurns = workers.flatMap(({ turns }) => turns ?? [])
    const polls = [...workers, { run: (run: ErasureRun) => this.#coordinator.poll(run) }].map((worker) => {
      const task: PeriodicTask = new PeriodicTask(context.environment, POLL_INTERVAL_MS, () => {
        const open = this.open()
        if (open.length === 0) task.stop()
        const run = worker.run(this.#runOf(open)).catch((error) => this.#logFailure(error))
        this.#running.add(run)
        return run.then(() => this.#running.delete(run))
      })
      return task.start()
    })
    let reserve: ReturnType<typeof soleVoterReserver> | null = soleVoterReserver(context.metadata.image)
    for (const partition of context.registry.partitions()) reserve(partition)
    context.metadata.subscribe((change) => {
      if (!isErasureChange(change)) return
      reserve = null
      for (const task of polls) task.start()
    })
    const expire = () => this.#expire().catch((error) => this.#logFailure(error))
    this.#tasks = [...polls, new PeriodicTask(context.environment, EXPIRY_INTERVAL_MS, expire).start()]
    context.registry.onLeadership((partition, isLeader) => {
      // Deferred, because the listener runs inside the Raft group's callback.
      if (isLeader && partition.replica.isSoleVoter)
        queueMicrotask(() => {
          reserve ??= soleVoterReserver(context.metadata.image)
          reserve(partition)
        })
    })
  }

  /** The failed attempts to erase a copy or to advance a request. */
  get failureCount(): number {
    return (
      this.#failureCount + sumBy([this.#coordinator, ...this.#workerTurns], (turns) => turns.failureCount)
    )
  }

  /** Returns the open requests, oldest first. An invalid request is not among them, so it never completes. */
  open(): StoredErasure[] {
    return validErasuresOf(this.context.metadata.image, true)
  }

  /**
   * Describes the erasure of the records that the topics have now, without storing it. The caller checks permissions.
   * @param keys Null for the logs of services. See `ServicesErasure`.
   * @throws ErasureError if a partition has no leader
   */
  async prepare(topics: readonly TopicImage[], keys: readonly Buffer[] | null): Promise<Erasure> {
    const { environment, metadata } = this.context
    const startedMs = Math.floor(environment.wallMs())
    const covered = await this.currentRanges(topics)
    const id = environment.randomBytes(12).toString('hex')
    const scope = { id, createdMs: Math.floor(environment.wallMs()), topics: covered }
    if (keys === null) return { kind: 'services', ...scope }
    // With one salt, a pass hashes each key once for any number of requests. A link's request has the salt of its source.
    const salt =
      validErasuresOf(metadata.image)
        .filter((erasure) => erasure.kind === 'keys')
        .findLast(({ link }) => link === undefined)?.salt ?? environment.randomBytes(16).toString('base64')
    return { kind: 'keys', ...scope, salt, hashes: hashKeys(salt, keys), startedMs }
  }

  /** Returns the topics with the end offsets of all acknowledged records. @throws ErasureError if a partition has no leader */
  async currentRanges(topics: readonly TopicImage[]): Promise<ErasureTopic[]> {
    const boundsOf = await fetchLogBounds(
      this.context,
      topics.map(({ id }) => id),
      'acknowledged',
    )
    return topics.map(({ id, name, partitions }): ErasureTopic => {
      const endOffsets = partitions.map(({ index }) => boundsOf(id, index)?.endOffset ?? -1)
      if (endOffsets.includes(-1))
        throw new ErasureError('unavailable', `partition ${name} [${endOffsets.indexOf(-1)}] has no leader`)
      return { id: uuidToString(id), name, endOffsets }
    })
  }

  /** Describes the erasure of all that the services have deleted so far. @throws ErasureError as `prepare` does */
  async prepareServices(): Promise<Erasure> {
    const { services, metadata, environment } = this.context
    await sleep(environment, WRITE_BEHIND_MS)
    // This must precede the end offsets, because any checkpoint after them completes the request.
    const unavailable = await services.prepareErasure()
    if (unavailable !== null)
      throw new ErasureError('unavailable', `the ${unavailable} service is unavailable`)
    const topics = [...services.hosts.keys()].flatMap(
      (name) => metadata.image.topics.get(serviceTopic(name)) ?? [],
    )
    return this.prepare(topics, null)
  }

  /** Stores a request, after which it cannot be cancelled. @throws EntryWriteError */
  async submit(
    erasure: Erasure,
    owner: string,
    provenance: Pick<ErasureDefinition, 'idempotency' | 'followUpOf' | 'matches'> = {},
  ): Promise<void> {
    const { metadata, environment } = this.context
    const definition = { ...bareErasure(erasure), disks: disksOf(metadata.image), ...provenance }
    const configs = new Map(erasureConfigs(definition, owner))
    const sizeError = validateErasureSize(configs)
    if (sizeError !== null) throw new ErasureError('rejected', sizeError)
    await this.#remove(
      erasuresToEvict(configs, metadata.image, completedErasureIds(metadata.image, environment)),
    )
    const limitError =
      provenance.followUpOf !== undefined &&
      erasure.kind === 'keys' &&
      validateFollowUpLimits(configs, metadata.image)
    if (limitError) throw new ErasureError('rejected', limitError)
    await storeErasure(metadata, definition, owner)
  }

  /** Resolves when the rewrites in progress have been completed or rolled back. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#followUps.close()
    for (const task of this.#tasks) task.close()
    await Promise.all([...this.#running, ...this.#workerTurns.map((turns) => turns.settled())])
  }

  #runOf(open: readonly StoredErasure[]): ErasureRun {
    const last = this.#run
    if (last !== null && isSameList(open, last.open)) return last
    let filter: ErasureFilter | undefined
    this.#run = {
      open,
      filter: () => (filter ??= new ErasureFilter(open)),
      bytesPerSecondMax: this.#bytesPerSecondMax,
      throttle: (bytes) => this.#throttle.acquireShared(bytes, () => this.#isClosed),
      isStopped: () => this.#isClosed,
    }
    return this.#run
  }

  /**
   * Lowers the end offsets of a request without keys to the ends of logs that an unsafe recovery has shortened. No
   * checkpoint could reach them, and a service's log cannot skip offsets.
   */
  async #lowerEndOffsets(erasure: StoredErasure): Promise<void> {
    const ids = erasure.topics.map(({ id }) => uuidFromString(id)!)
    const boundsOf = await fetchLogBounds(this.context, ids, 'acknowledged')
    const topics = erasure.topics.map((topic, at) => ({
      ...topic,
      endOffsets: topic.endOffsets.map((end, index) =>
        Math.min(end, boundsOf(ids[at]!, index)?.endOffset ?? end),
      ),
    }))
    if (!isSameJson(topics, erasure.topics))
      await replaceErasure(this.context.metadata, { ...erasure, topics })
  }

  /** Returns an open request if this broker is the controller, or needs to know which partitions have their tombstones. */
  #toAdvance(id: string): StoredErasure | null {
    const { image, isActiveController } = this.context.metadata
    const erasure = erasureOf(image, id)
    if (erasure === null || erasure.completion !== null) return null
    return isActiveController || !erasure.areTombstonesWritten ? erasure : null
  }

  async #expire(): Promise<void> {
    const { metadata, environment } = this.context
    if (metadata.isActiveController)
      await this.#remove(completedErasureIds(metadata.image, environment, COMPLETED_RETENTION_MS))
  }

  async #remove(ids: readonly string[]): Promise<void> {
    for (const chunk of chunksOf(ids, REMOVALS_MAX))
      await Promise.all(chunk.map((id) => removeErasure(this.context.metadata, id)))
  }

  /** Completes a request if all its copies are done. Otherwise resolves to what it waits for. */
  async #advance(erasure: StoredErasure): Promise<Obstacle | null> {
    const { metadata, environment, logger } = this.context
    const first = await this.progress.collect(erasure)
    this.replicas.noteCopies(erasure, first.copies)
    const tombstones = first.copies.filter(({ kind }) => kind === 'tombstones')
    if (!metadata.isActiveController) return { ...waitingFor(tombstones), retryMs: TOMBSTONE_POLL_MS }
    if (!erasure.areTombstonesWritten && tombstones.every(({ isDone }) => isDone))
      await markErasure(metadata, erasure, TOMBSTONES_WRITTEN, 'true')
    if (!first.copies.every(({ kind, isDone }) => isDone || kind === 'services')) {
      if (erasure.kind === 'services') await this.#lowerEndOffsets(erasure)
      return waitingFor(first.copies)
    }
    if (!(await this.#followUps.advance(erasure)))
      return { reason: 'the copies that services have written are not erased yet' }
    const second = await this.progress.collect(erasure)
    if (second.token !== first.token || !second.copies.every(({ isDone }) => isDone))
      return { reason: 'a broker has restarted, does not respond, or must erase a copy again' }
    const current = new Set(disksOf(metadata.image).map(({ directoryId }) => directoryId))
    const completion: ErasureCompletion = {
      completedMs: Math.floor(environment.wallMs()),
      removedDisks: erasure.disks.filter(({ directoryId }) => !current.has(directoryId)),
    }
    await markErasure(metadata, erasure, ERASURE_COMPLETION, JSON.stringify(completion))
    const actor = { principal: { name: erasure.owner.replace(/^User:/, ''), scope: null }, clientHost: '' }
    if (erasure.followUpOf === undefined)
      this.context.security.audit?.recordChange(actor, 'completeErasure', [erasure.id])
    logger.info('completed an erasure request', { id: erasure.id })
    return null
  }

  #logFailure(error: unknown): void {
    rethrowAssertion(error)
    this.#failureCount++
    if (!this.#isClosed)
      this.context.logger.warn('failed to advance an erasure request', { reason: messageOf(error) })
  }
}

function waitingFor(copies: readonly CopyStatus[]): Obstacle {
  const pending = copies.filter(({ isDone }) => !isDone)
  const names = pending.slice(0, LOGGED_COPIES_MAX).map(({ kind, topic, partition, brokerId }) => {
    const of = topic === null ? '' : ` of ${topic} [${partition}]`
    return `${kind}${of}${brokerId === null ? '' : ` on broker ${brokerId}`}`
  })
  return { reason: `${pending.length} pending copies: ${names.join(', ')}` }
}
