import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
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
import { missingTargetReason, targetLabel } from '../state/schedules/target-status.ts'
import { lookUpTargets } from '../target-lookup.ts'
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

  /**
   * Ends the request unless the target queues and webhooks of these schedules exist.
   * @param allowsOutage whether to continue if a target cannot be looked up
   */
  async requireTargets(
    schedules: readonly NamedSchedule[],
    request: HttpRequest,
    allowsOutage = false,
  ): Promise<void> {
    const problemOf = await this.#checkTargets(schedules, request)
    for (const schedule of schedules) {
      const problem = problemOf(schedule)
      if (problem !== undefined && !(allowsOutage && problem.type === 'not-ready'))
        failWith(schedulerProblem(problem.type, `schedule ${schedule.id}: ${problem.detail}`))
    }
  }

  /** Marks the schedules whose target queue or webhook is missing or unavailable as blocked. */
  async withTargetStatus(states: readonly ScheduleState[], request: HttpRequest): Promise<ScheduleState[]> {
    const problemOf = await this.#checkTargets(
      states.map(({ schedule }) => schedule),
      request,
    )
    return states.map((state) => ({
      ...state,
      blockedReason: state.blockedReason ?? problemOf(state.schedule)?.detail ?? null,
    }))
  }

  /** Looks up the targets of schedules. Resolves to a function that returns why one is unusable. */
  async #checkTargets(schedules: readonly NamedSchedule[], request: HttpRequest) {
    const targets = schedules.map(({ definition }) => definition.target)
    const problems = await lookUpTargets(this.port, targets, request)
    return ({ definition }: NamedSchedule) => {
      const label = targetLabel(definition.target)
      if (!problems.has(label)) return undefined
      return problems.get(label) === 'missing'
        ? ({ type: 'invalid-target', detail: missingTargetReason(label) } as const)
        : ({
            type: 'not-ready',
            detail: `the partition of target ${label} is unavailable: try again`,
          } as const)
    }
  }
}

/** Returns the reply of a scheduler that has no schedules. */
function emptyReply(query: ScheduleQuery): SchedulerReply {
  if (query.kind === 'show') return scheduleNotFound(query.id)
  if (query.kind !== 'runs') return { kind: 'schedules', states: [], hasMore: false }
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
