import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import {
  type ScheduleCommand,
  type ScheduleQuery,
  type SchedulerCommand,
  type SchedulerQuery,
  type SchedulerReply,
  scheduleNotFound,
} from '../state/commands.ts'
import { schedulerProblem, schedulerUnavailableProblem } from './problems.ts'

/**
 * The routing key of all scheduler commands. One state machine holds all schedules, because they can depend
 * on each other.
 */
export const MACHINE_KEY = 'schedules'

const HIDDEN_DEPENDENT =
  'cannot delete the schedule because a schedule that you may not describe depends on it: ask an administrator to delete or change that schedule'

type Port = RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>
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
