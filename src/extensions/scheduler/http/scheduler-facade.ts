import { groupBy } from '../../../base/collections.ts'
import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { JobReply, QueueLookup } from '../../jobs/state/job-commands.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import type { NamedSchedule } from '../definition.ts'
import {
  type ScheduleCommand,
  type ScheduleQuery,
  type SchedulerCommand,
  type SchedulerReply,
  type ScheduleState,
  scheduleNotFound,
} from '../state/commands.ts'
import { schedulerProblem, schedulerUnavailableProblem } from './problems.ts'

/**
 * The routing key of all scheduler commands. One state machine holds all schedules, because they can depend
 * on each other.
 */
const MACHINE_KEY = 'schedules'

const HIDDEN_DEPENDENT =
  'cannot delete the schedule because a schedule that you may not describe depends on it: ask an administrator to delete or change that schedule'

type Port = RoutePort<SchedulerCommand, SchedulerReply, ScheduleQuery>
type ReplyOf<Kind> = Extract<SchedulerReply, { readonly kind: Kind }>

/**
 * The interface through which HTTP handlers reach the schedules in the scheduler's state machine. Each method
 * resolves to a reply of the `expected` kind, or ends the HTTP request with an error.
 */
export class SchedulerFacade {
  /**
   * The time zone cache shared by cron schedule previews, which clients poll. Computing a zone's UTC offsets
   * is most of their cost.
   */
  readonly zones = new TimeZoneCache()
  readonly port: Port

  constructor(port: Port) {
    this.port = port
  }

  async submit<Kind extends SchedulerReply['kind']>(
    command: ScheduleCommand,
    expected: Kind,
    request: HttpRequest,
  ) {
    // Changing a missing schedule must not create the service's topic.
    if (command.kind !== 'put' && (await this.port.isUnused()))
      return expectReply(scheduleNotFound(command.id), expected, request)
    return expectReply(await this.port.submit(MACHINE_KEY, command, request), expected, request)
  }

  async query<Kind extends SchedulerReply['kind']>(
    query: ScheduleQuery,
    expected: Kind,
    request: HttpRequest,
  ) {
    if (await this.port.isUnused()) return expectReply(emptyReply(query), expected, request)
    return expectReply(await this.port.query(MACHINE_KEY, query, request), expected, request)
  }

  /** Ends the request unless the target queues of these schedules exist. */
  async requireQueues(schedules: readonly NamedSchedule[], request: HttpRequest): Promise<void> {
    const problemOf = await this.#checkQueues(schedules, request)
    for (const schedule of schedules) {
      const problem = problemOf(schedule)
      if (problem !== undefined)
        failWith(schedulerProblem(problem.type, `schedule ${schedule.id}: ${problem.detail}`))
    }
  }

  /** Marks the schedules whose target queue is missing or unavailable as blocked. */
  async withQueueStatus(states: readonly ScheduleState[], request: HttpRequest): Promise<ScheduleState[]> {
    const problemOf = await this.#checkQueues(
      states.map(({ schedule }) => schedule),
      request,
    )
    return states.map((state) => ({
      ...state,
      blockedReason: state.blockedReason ?? problemOf(state.schedule)?.detail ?? null,
    }))
  }

  /** Looks up the target queues of schedules. Resolves to a function that returns why one is unusable. */
  async #checkQueues(schedules: readonly NamedSchedule[], request: HttpRequest) {
    const targets = new Set(schedules.flatMap(({ definition }) => definition.target.queue ?? []))
    const problems = new Map([...targets].map((name) => [name, queueProblem(name, true)]))
    const jobs = this.port.peerOf<JobReply, QueueLookup>('jobs')
    if (targets.size > 0 && jobs !== undefined && !(await jobs.isUnused()))
      await Promise.all(
        Array.from(
          groupBy(targets, (name) => jobs.partitionOf(name)),
          async ([partition, names]) => {
            const reply = await jobs.query(partition, { kind: 'find-queues', names }, request)
            if ('names' in reply) for (const name of reply.names) problems.delete(name)
            else for (const name of names) problems.set(name, queueProblem(name, false))
          },
        ),
      )
    return ({ definition }: NamedSchedule) => problems.get(definition.target.queue ?? '')
  }
}

function queueProblem(name: string, isMissing: boolean) {
  return isMissing
    ? ({ type: 'invalid-target', detail: `target queue ${name} does not exist: create it first` } as const)
    : ({
        type: 'not-ready',
        detail: `the partition of target queue ${name} is unavailable: try again`,
      } as const)
}

/** Returns the reply of a scheduler that has no schedules. */
function emptyReply(query: ScheduleQuery): SchedulerReply {
  if (query.kind === 'show') return scheduleNotFound(query.id)
  if (query.kind === 'list') return { kind: 'schedules', states: [], hasMore: false }
  return query.schedule === null ? { kind: 'runs', runs: [], next: null } : scheduleNotFound(query.schedule)
}

function expectReply<Kind>(
  reply: SchedulerReply | Rejected,
  expected: Kind,
  request: HttpRequest,
): ReplyOf<Kind> {
  if (isRejected(reply)) failWith(schedulerUnavailableProblem(reply))
  if (reply.kind === 'version-conflict') failWith(preconditionFailedResponse(reply.error))
  if (reply.kind === 'rejected') {
    const { reason, detail, dependent } = reply
    const isHidden = dependent !== undefined && !request.isVisible('describe', 'schedule', dependent)
    failWith(schedulerProblem(reason, isHidden ? HIDDEN_DEPENDENT : detail))
  }
  if (reply.kind !== expected)
    throw new TypeError(`the scheduler replied with ${reply.kind}, not ${expected}`)
  return reply as ReplyOf<Kind>
}
