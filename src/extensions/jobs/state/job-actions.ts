import { replyWith } from '../../../state-machine/service/service-machine.ts'
import { isReplacedSince } from './deduplication.ts'
import { dependencyState } from './dependencies/resolve-dependencies.ts'
import type { JobChanges } from './job-changes.ts'
import type { JobAction, JobCommand } from './job-commands.ts'
import type { JobDecision } from './job-decision.ts'
import { summarize } from './job-queries.ts'
import { jobNotFound, jobRejection } from './job-rejections.ts'
import {
  availableIn,
  isFinished,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  STATE_OF_STAGE,
} from './job-row.ts'
import { GROUPS_MAX } from './limits/job-groups.ts'

/** A bulk action ends its step after it has checked this many dependencies. */
const STEP_DEPENDENCIES_MAX = 10_000

/** A completed job that has this many dependents is assumed to be needed. */
const DEPENDENTS_MAX = 1_000

/** Each function applies an operator's action to a job, or returns why the job's state does not allow it. */
const ACTIONS: Record<JobAction, (job: Job, changes: JobChanges) => string | null> = {
  retry(job, changes) {
    const state = STATE_OF_STAGE[job.stage]
    if (state === 'delayed') return 'only a failed or cancelled job can be retried; to run it now, promote it'
    if (state !== 'failed' && state !== 'cancelled') return 'only a failed or cancelled job can be retried'
    const { groups, dependencies } = changes.queue.jobs
    if (groups.isNew(job.group) && groups.size >= GROUPS_MAX)
      return `at most ${GROUPS_MAX} groups can have unfinished jobs`
    if (groups.isNew(job.group) && !changes.queue.canGrow())
      return 'the queue is too full for another group: wait for workers to finish jobs, or delete jobs'
    if (job.isSuperseded)
      return 'a later job was debounced with its deduplication ID, and has a newer payload'
    const [other] = changes.withSameHash(job)
    if (
      other &&
      other.number > job.number &&
      (state === 'cancelled' || STATE_OF_STAGE[other.stage] !== 'cancelled')
    )
      return `job ${jobIdOf(other)} was debounced behind it, and has a newer payload`
    if (other && !isFinished(other))
      return `job ${jobIdOf(other)} has the same deduplication ID, and is unfinished`
    if (changes.wouldOverlap(job))
      return 'its schedule allows no overlap, and has an unfinished job: wait for that job, or cancel it'
    const upstream = dependencyState(dependencies.dependenciesOf(job.number), changes)
    if (upstream.reason !== undefined) return `it cannot start, because ${upstream.reason}`
    changes.queue.stats.lastRetryMs = changes.wallMs
    const retried = availableIn({ ...job, attempt: 0, stallCount: 0 }, 0, changes.wallMs)
    changes.set(upstream.state === 'blocked' ? { ...retried, stage: 'blocked' } : retried)
    return null
  },
  cancel(job, changes) {
    if (isRunning(job)) changes.set({ ...job, stage: 'stopping' })
    else if (!isFinished(job)) changes.finish(job, 'cancelled')
    else if (job.stage !== 'cancelled') return 'only an unfinished job can be cancelled'
    return null
  },
  promote(job, changes) {
    if (job.stage !== 'delayed') return 'only a delayed job can be promoted'
    changes.set(availableIn(job, 0, changes.wallMs))
    return null
  },
  delete(job, changes) {
    if (STATE_OF_STAGE[job.stage] === 'completed') {
      const dependents = changes.queue.jobs.dependencies.dependentsOf(job.number, DEPENDENTS_MAX)
      const needsResult = (number: number) =>
        STATE_OF_STAGE[changes.stageOf(number)] !== null && !isFinished(changes.get(number)!)
      if (dependents.length === DEPENDENTS_MAX || dependents.some(needsResult))
        return 'other jobs still need its result: delete them first'
    }
    changes.set({ ...job, stage: 'removed', payloadBytes: 0 })
    return null
  },
}

/** Applies an operator's action to one job. */
export function changeJob(
  changes: JobChanges,
  command: Extract<JobCommand, { kind: 'change-job' }>,
  requestId: number,
): JobDecision {
  const { id, action } = command
  const job = changes.find(id)
  if (job === undefined) return replyWith(requestId, jobNotFound(command))
  const conflict = ACTIONS[action](job, changes)
  if (conflict !== null) {
    const detail = `job ${id} is ${STATE_OF_STAGE[job.stage]}: ${conflict}`
    return replyWith(requestId, jobRejection('job-state-conflict', detail))
  }
  const reply = { kind: 'job-changed', job: summarize(changes.queue, changes.find(id) ?? job) } as const
  return changes.toDecision([{ requestId, reply }])
}

/** Applies an operator's action to many jobs, in the order of their IDs in the command. */
export function changeJobs(
  changes: JobChanges,
  {
    ids: scanned,
    revisions,
    lookup,
    action,
    state,
    next: pageEnd,
    end,
  }: Extract<JobCommand, { kind: 'change-jobs' }>,
  requestId: number,
): JobDecision {
  const { jobs, hasher } = changes.queue
  // The newer job goes first, so that the end of the older one does not start it.
  const ids =
    lookup === undefined
      ? scanned
      : jobs
          .findByHash(hasher.deduplicationId(lookup.deduplicationId))
          .filter(
            ({ number, nameId }) =>
              number < lookup.before &&
              (lookup.name === undefined || nameId === jobs.names.idOf(lookup.name)),
          )
          .map(jobIdOf)
          .reverse()
  let doneCount = 0
  let changedCount = 0
  for (let cost = 0; doneCount < ids.length && cost < STEP_DEPENDENCIES_MAX; doneCount++) {
    const job = changes.find(ids[doneCount]!)
    if (job === undefined || (state !== undefined && STATE_OF_STAGE[job.stage] !== state)) continue
    const revision = revisions?.[doneCount]
    if (revision !== undefined && isReplacedSince(job, revision)) continue
    const isRepeated = action === 'cancel' && job.stage === 'cancelled'
    if (!isRepeated && ACTIONS[action](job, changes) === null) changedCount++
    const { dependencies } = changes.queue.jobs
    cost +=
      dependencies.dependenciesOf(job.number).length +
      dependencies.dependentsOf(job.number, DEPENDENTS_MAX).length
  }
  const next = doneCount < ids.length ? jobNumberOfId(ids[doneCount - 1]!) : pageEnd
  const reply = {
    kind: 'jobs-changed',
    changedCount,
    skippedCount: doneCount - changedCount,
    next,
    end,
    unscannedCount:
      next === null ? 0 : changes.queue.jobs.countBetween(Math.min(next, end), Math.max(next, end)),
  } as const
  return changes.toDecision([{ requestId, reply }])
}
