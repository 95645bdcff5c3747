import { rethrowAssertion } from '../../base/assert.ts'
import { expiryMs } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { uuidToString } from '../../base/uuid.ts'
import type { Erasure, ErasureTopic } from '../../model/broker/erasure.ts'
import { hashKeys } from '../../storage/erasure/erasure-filter.ts'
import { fetchLogBounds } from '../cluster/log-ranges.ts'
import { ERASURE_COMPLETION } from '../metadata/erasures.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { CheckpointEraser } from './checkpoint-eraser.ts'
import { ErasureProgress } from './erasure-progress.ts'
import type { ErasureContext, ErasureWorker } from './erasure-worker.ts'
import { FollowUps } from './follow-ups.ts'
import { ReplicaEraser, reserveOffsets } from './replica-eraser.ts'
import {
  type BrokerDisk,
  type ErasureCompletion,
  ErasureError,
  erasuresOf,
  markErasure,
  removeErasure,
  type StoredErasure,
  storeErasure,
  TOMBSTONES_WRITTEN,
} from './stored-erasure.ts'
import { TombstoneWriter } from './tombstone-writer.ts'

const POLL_INTERVAL_MS = 1_000
/** How long a completed request is kept, so that mirrors and backup clients receive it. */
const COMPLETED_RETENTION_MS = 90 * 24 * 60 * 60 * 1000

/** Erasure on one broker: creates requests, runs the workers, and completes requests while it is the controller. */
export class Erasures {
  readonly context: ErasureContext
  readonly progress: ErasureProgress
  readonly replicas: ReplicaEraser
  readonly #followUps: FollowUps
  readonly #tasks: readonly PeriodicTask[]
  readonly #running = new Set<Promise<void>>()
  #isClosed = false

  constructor(context: ErasureContext) {
    this.context = context
    this.replicas = new ReplicaEraser(context)
    const workers: readonly ErasureWorker[] = [
      this.replicas,
      new TombstoneWriter(context),
      new CheckpointEraser(context),
    ]
    this.#followUps = new FollowUps(this, context)
    this.progress = new ErasureProgress(context, workers)
    this.#tasks = workers.map((worker) =>
      new PeriodicTask(context.environment, POLL_INTERVAL_MS, () => {
        const open = this.open()
        if (open.length === 0) return null
        const run = worker.run(open, () => this.#isClosed).catch((error) => this.#logFailure(error))
        this.#running.add(run)
        return run.then(() => this.#running.delete(run))
      }).start(),
    )
    const coordinate = () =>
      context.metadata.isActiveController && this.#coordinate().catch((error) => this.#logFailure(error))
    this.#tasks = [
      ...this.#tasks,
      new PeriodicTask(context.environment, POLL_INTERVAL_MS, coordinate).start(),
    ]
    // An unsafe recovery leaves a sole voter. Completed requests count too, because restores apply them.
    const { registry, metadata } = context
    const stored = erasuresOf(metadata.image)
    for (const partition of registry.partitions())
      if (partition.replica.isSoleVoter) reserveOffsets(stored, partition)
    registry.onLeadership((partition, isLeader) => {
      // Deferred, because the listener runs inside the Raft group's callback.
      if (isLeader && partition.replica.isSoleVoter)
        queueMicrotask(() => reserveOffsets(erasuresOf(metadata.image), partition))
    })
  }

  /** Returns the open requests, oldest first. */
  open(): StoredErasure[] {
    return erasuresOf(this.context.metadata.image).filter(({ completion }) => completion === null)
  }

  /**
   * Describes the erasure of the records that the topics have now, without storing it. The caller checks permissions.
   * @param keys Null for the logs of services. See `Erasure.hashes`.
   * @throws ErasureError if a partition has no leader
   */
  async prepare(topics: readonly TopicImage[], keys: readonly Buffer[] | null): Promise<Erasure> {
    const { environment, metadata } = this.context
    const boundsOf = await fetchLogBounds(
      this.context,
      topics.map(({ id }) => id),
      'acknowledged',
    )
    const covered = topics.map(({ id, name, partitions }): ErasureTopic => {
      const endOffsets = partitions.map(({ index }) => boundsOf(id, index)?.endOffset ?? -1)
      if (endOffsets.includes(-1))
        throw new ErasureError('unavailable', `partition ${name} [${endOffsets.indexOf(-1)}] has no leader`)
      return { id: uuidToString(id), name, endOffsets }
    })
    // With one salt, a pass hashes each key once for any number of requests.
    const salt =
      erasuresOf(metadata.image).findLast(({ link }) => link === undefined)?.salt ??
      environment.randomBytes(16).toString('base64')
    const id = environment.randomBytes(12).toString('hex')
    return {
      id,
      createdMs: Math.floor(environment.wallMs()),
      salt,
      hashes: keys && hashKeys(salt, keys),
      topics: covered,
    }
  }

  /** Describes the erasure of all that the services have deleted so far. @throws ErasureError as `prepare` does */
  prepareServices(): Promise<Erasure> {
    const { services, metadata } = this.context
    const topics = [...services.hosts.keys()].flatMap(
      (name) => metadata.image.topics.get(serviceTopic(name)) ?? [],
    )
    return this.prepare(topics, null)
  }

  /** Stores a request, after which it cannot be cancelled. @throws ErasureError */
  submit(erasure: Erasure, owner: string, link?: string): Promise<void> {
    const { id, createdMs, salt, hashes, topics } = erasure
    return storeErasure(
      this.context.metadata,
      { id, createdMs, salt, hashes, topics, disks: this.#disks(), link },
      owner,
    )
  }

  /** Resolves when the rewrites in progress have been completed or rolled back. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#followUps.close()
    for (const task of this.#tasks) task.close()
    await Promise.all(this.#running)
  }

  async #coordinate(): Promise<void> {
    const { metadata, environment } = this.context
    for (const erasure of erasuresOf(metadata.image)) {
      if (this.#isClosed || !metadata.isActiveController) return
      if (erasure.completion === null) await this.#advance(erasure)
      else if (erasure.completion.completedMs < expiryMs(environment) - COMPLETED_RETENTION_MS)
        await removeErasure(metadata, erasure.id)
    }
  }

  async #advance(erasure: StoredErasure): Promise<void> {
    const { metadata, environment, logger } = this.context
    const first = await this.progress.collect(erasure)
    if (
      !erasure.areTombstonesWritten &&
      first.copies.every(({ kind, isDone }) => isDone || kind !== 'tombstones')
    )
      await markErasure(metadata, erasure, TOMBSTONES_WRITTEN, 'true')
    if (!first.copies.every(({ kind, isDone }) => isDone || kind === 'services')) return
    if (!(await this.#followUps.advance(erasure))) return
    const second = await this.progress.collect(erasure)
    if (second.token !== first.token || !second.copies.every(({ isDone }) => isDone)) return
    const current = new Set(this.#disks().map(({ directoryId }) => directoryId))
    const completion: ErasureCompletion = {
      completedMs: Math.floor(environment.wallMs()),
      removedDisks: erasure.disks.filter(({ directoryId }) => !current.has(directoryId)),
    }
    await markErasure(metadata, erasure, ERASURE_COMPLETION, JSON.stringify(completion))
    logger.info('completed an erasure request', { id: erasure.id })
  }

  #disks(): BrokerDisk[] {
    return Array.from(this.context.metadata.image.brokers.values(), ({ id, directoryId }) => ({
      brokerId: id,
      directoryId: uuidToString(directoryId),
    }))
  }

  #logFailure(error: unknown): void {
    rethrowAssertion(error)
    if (!this.#isClosed)
      this.context.logger.warn('failed to advance an erasure request', { reason: messageOf(error) })
  }
}
