import type { Environment } from '../../../base/environment.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { CommandOrigin, RoutePort } from '../../../state-machine/service/define-service.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import type { NamedSchedule } from '../definition.ts'
import { scheduleOwnerPermissions } from '../permissions.ts'
import type { ScheduleQuery, SchedulerCommand, SchedulerQuery, SchedulerReply } from '../state/commands.ts'

/**
 * The routing key of all scheduler commands. One state machine holds all schedules, because they can depend
 * on each other.
 */
export const MACHINE_KEY = 'schedules'

/** The replies to queries while the scheduler has never been used. */
const EMPTY_REPLIES: Readonly<Record<ScheduleQuery['kind'], SchedulerReply>> = {
  show: { kind: 'unknown' },
  list: { kind: 'schedules', states: [], hasMore: false },
  runs: { kind: 'runs', runs: [], next: null },
}

/** The interface through which HTTP handlers send commands and queries to the scheduler's state machine. */
export class SchedulerFacade {
  /**
   * The time zone cache shared by cron schedule previews, which clients poll. Computing a zone's UTC offsets
   * is most of their cost.
   */
  readonly zones = new TimeZoneCache()
  readonly #port: RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>

  constructor(port: RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>) {
    this.#port = port
  }

  /** Makes the client the owner of a schedule. See `ServicePort.authorize`. */
  assignOwner(request: HttpRequest, named: NamedSchedule): NamedSchedule {
    const owner = this.#port.authorize(request, scheduleOwnerPermissions(named.definition))
    return owner === undefined ? named : { ...named, owner }
  }

  /**
   * Returns the client's user, without the scope of an API key, which is too large to send with a command.
   */
  userOf(request: HttpRequest): Owner | undefined {
    const owner = this.#port.authorize(request, [])
    return owner && { name: owner.name, clientHost: owner.clientHost }
  }

  async submit(command: SchedulerCommand, request: CommandOrigin | null): Promise<SchedulerReply | Rejected> {
    // Changing a missing schedule must not create the service's topic.
    if (command.kind !== 'put' && command.kind !== 'withdraw' && (await this.#port.isUnused()))
      return { kind: 'unknown' }
    return this.#port.submit(MACHINE_KEY, command, request)
  }

  async query(query: ScheduleQuery, request: HttpRequest): Promise<SchedulerReply | Rejected> {
    if (!(await this.#port.isUnused())) return this.#port.query(MACHINE_KEY, query, request)
    const isSingleSchedule = query.kind === 'runs' && query.schedule !== null
    return EMPTY_REPLIES[isSingleSchedule ? 'show' : query.kind]
  }

  /** The broker's clock and random source, or null if the broker has not started yet. */
  get environment(): Environment | null {
    return this.#port.environment
  }
}
