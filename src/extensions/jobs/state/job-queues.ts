import { isSameJson } from '../../../base/collections.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import { validateVersionCondition } from '../../../endpoint/version-condition.ts'
import { replyWith, type ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { runMessageEffects } from '../run-messages.ts'
import { changeJob, changeJobs } from './job-actions.ts'
import { JobChanges } from './job-changes.ts'
import type { JobCommand, JobQuery, JobReply, QueueState } from './job-commands.ts'
import { queueDenialReason } from './job-dead-letters.ts'
import type { Steps } from './job-decision.ts'
import { groupErrors, scanJobs, showJob } from './job-queries.ts'
import { jobNotFound, jobRejection, queueNotFound } from './job-rejections.ts'
import type { QueueMaintenance } from './queue-maintenance.ts'
import type { QueueMonitor } from './queue-monitor.ts'
import { type Queue, type QueueStore, queueBytes, type StoredQueue } from './queue-store.ts'
import { topicEffect } from './topic-effects.ts'

/** Handles the commands and queries with which operators manage and inspect queues and their jobs. */
export class JobQueues {
  readonly #queues: QueueStore
  readonly #maintenance: QueueMaintenance
  readonly #monitor: QueueMonitor

  constructor(queues: QueueStore, maintenance: QueueMaintenance, monitor: QueueMonitor) {
    this.#queues = queues
    this.#maintenance = maintenance
    this.#monitor = monitor
  }

  *decide(
    command: Exclude<JobCommand, { kind: 'enqueue' | 'poll' | 'withdraw' }>,
    requestId: number,
    context: ServiceContext,
  ): Steps {
    const queue = this.#queues.get(command.queue)
    if ('condition' in command && command.condition !== undefined) {
      const error = validateVersionCondition(command.condition, queue?.stored.version ?? null)
      if (error !== null) return yield replyWith(requestId, { kind: 'version-conflict', error })
    }
    if (command.kind === 'put-queue') {
      const stored = toStoredQueue(command, queue?.stored, context)
      const rejection = this.#rejection(queue, stored, context)
      return rejection ? yield replyWith(requestId, rejection) : yield* this.#save(stored, requestId, context)
    }
    if (queue === undefined) return yield replyWith(requestId, queueNotFound(command.queue))
    switch (command.kind) {
      case 'pause-queue':
        return yield* this.#save({ ...queue.stored, isPaused: command.isPaused }, requestId, context)
      case 'delete-queue':
        return yield {
          events: [{ kind: 'queue-deleted', queue: command.queue }],
          effects:
            queue.jobs.scheduledCount > 0
              ? runMessageEffects([{ kind: 'queue-deleted', name: command.queue }], context)
              : [],
          replies: [
            { requestId, reply: { kind: 'queue', state: this.#describe(queue, context), isNew: false } },
          ],
          timers: [this.#maintenance.stop(command.queue)],
        }
      case 'change-job':
        return yield changeJob(new JobChanges(queue, context), command, requestId)
      case 'change-jobs':
        return yield changeJobs(new JobChanges(queue, context), command, requestId)
    }
  }

  query(query: Exclude<JobQuery, { kind: 'read-value' }>, context: ServiceContext): JobReply {
    if (query.kind === 'list-queues') return this.#list(query.page, query.only, context)
    const queue = this.#queues.get(query.queue)
    if (queue === undefined) return queueNotFound(query.queue)
    if (query.kind === 'show-queue')
      return { kind: 'queue', state: this.#describe(queue, context), isNew: false }
    if (query.kind === 'show-activity')
      return { kind: 'activity', activity: this.#monitor.activityOf(queue, context) }
    if (query.kind === 'list-errors') return groupErrors(queue, query.name, context)
    const unhandled = this.#monitor.unhandledNames(queue)
    if (query.kind === 'list-jobs') return scanJobs(queue, query, unhandled, context)
    const job = queue.jobs.find(query.id, query.includesExpired)
    return job === undefined ? jobNotFound(query) : showJob(queue, job, unhandled, context)
  }

  #list(
    { prefix, after, limit }: PageRequest,
    only: 'failing' | undefined,
    context: ServiceContext,
  ): JobReply {
    const states: QueueState[] = []
    for (const queue of this.#queues.from(after > prefix ? after : prefix)) {
      if (!queue.stored.name.startsWith(prefix)) break
      if (queue.stored.name === after || (only === 'failing' && !this.#monitor.isFailing(queue, context)))
        continue
      if (states.length === limit) return { kind: 'queues', states, hasMore: true }
      states.push(this.#describe(queue, context))
    }
    return { kind: 'queues', states, hasMore: false }
  }

  /** Returns why a queue cannot be saved as `stored`, or null if it can. */
  #rejection(queue: Queue | undefined, stored: StoredQueue, context: ServiceContext): JobReply | null {
    const { name, settings, owner } = stored
    // The route has authorized the owner. If this broker's ACLs lag behind, dead letters wait.
    if (settings.dead_letter !== undefined && queueDenialReason(stored, context.denialOf) === null) {
      const effect = topicEffect(
        settings.dead_letter,
        { key: Buffer.from(name), value: null },
        owner,
        context,
      )
      if (typeof effect === 'string')
        return jobRejection('invalid-target', `dead_letter of queue ${name}: ${effect}`)
    }
    const transferReason = queue && this.#queues.transferRejection(queue, stored)
    if (transferReason) {
      const detail = `cannot become the owner of queue ${name}: ${transferReason}: save it as its current owner`
      return jobRejection('too-many-jobs', detail)
    }
    // A full queue accepts new settings, because a shorter retention frees memory.
    const addedBytes = queueBytes(stored) - (queue === undefined ? 0 : 2 * queueBytes(queue.stored))
    const reason = this.#queues.memoryOf(stored).rejection(addedBytes)
    if (reason === null) return null
    return jobRejection('too-many-queues', `cannot save queue ${name}: ${reason}: delete unused queues`)
  }

  *#save(stored: StoredQueue, requestId: number, context: ServiceContext): Steps {
    const isNew = this.#queues.get(stored.name) === undefined
    yield { events: [{ kind: 'queue-saved', queue: stored }] }
    yield replyWith(requestId, {
      kind: 'queue',
      state: this.#describe(this.#queues.get(stored.name)!, context),
      isNew,
    })
  }

  #describe(queue: Queue, context: ServiceContext): QueueState {
    const { name, settings, owner, version } = queue.stored
    return {
      name,
      settings,
      owner,
      version,
      counts: queue.jobs.countsByState(),
      status: this.#monitor.statusOf(queue, context),
      denial: queueDenialReason(queue.stored, context.denialOf),
    }
  }
}

function toStoredQueue(
  { queue: name, settings, owner }: Extract<JobCommand, { kind: 'put-queue' }>,
  before: StoredQueue | undefined,
  { uniqueId }: ServiceContext,
): StoredQueue {
  const isSame = before !== undefined && isSameJson(before.settings, settings)
  const version = isSame ? before.version : uniqueId()
  const hashKey = before?.hashKey ?? uniqueId() + uniqueId()
  return { ...before, name, settings, owner, version, hashKey, isPaused: before?.isPaused }
}
