import type { Environment } from '../../base/environment.ts'
import type { HttpRequest } from '../../base/http-route.ts'
import type { Owner } from '../../base/owner.ts'
import type { Refused } from '../../machine/answers.ts'
import type { CommandOrigin, RoutePort } from '../../machine/system/system.ts'
import type { NamedDefinition } from './definition.ts'
import { rightsOfRuns } from './rights.ts'
import type { SchedulerCommand, SchedulerQuery, SchedulerReply } from './schedule-command.ts'

/** One machine has all schedules: they may depend on each other. */
const MACHINE_KEY = 'schedules'

/** The answers before there was any schedule. */
const NOTHING_YET: Readonly<Record<SchedulerQuery['kind'], SchedulerReply>> = {
  show: { kind: 'unknown' },
  list: { kind: 'schedules', states: [], hasMore: false },
  runs: { kind: 'runs', runs: [], next: null },
}

/** The schedules as the faces of the system ask for them. */
export class Schedules {
  readonly #port: RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>

  constructor(port: RoutePort<SchedulerCommand, SchedulerReply, SchedulerQuery>) {
    this.#port = port
  }

  /** Makes the client the owner of a schedule. See `SystemPort.authorize`. */
  ownedBy(request: HttpRequest, named: NamedDefinition): NamedDefinition {
    const owner = this.#port.authorize(request, rightsOfRuns(named.definition))
    return owner === undefined ? named : { ...named, owner }
  }

  /** The client's user, without the scope of an API key, which is too large to send with a command. */
  userOf(request: HttpRequest): Owner | undefined {
    const owner = this.#port.authorize(request, [])
    return owner && { name: owner.name, clientHost: owner.clientHost }
  }

  async submit(command: SchedulerCommand, request: CommandOrigin | null): Promise<SchedulerReply | Refused> {
    // Whoever changes what is not there has nothing made. Workers may wait for the first schedule.
    if (command.kind !== 'put' && command.kind !== 'work' && (await this.#port.isUnused()))
      return { kind: 'unknown' }
    return this.#port.submit(MACHINE_KEY, command, request)
  }

  async query(query: SchedulerQuery, request: HttpRequest): Promise<SchedulerReply | Refused> {
    if (!(await this.#port.isUnused())) return this.#port.query(MACHINE_KEY, query, request)
    const isOfOne = query.kind === 'runs' && query.schedule !== null
    return NOTHING_YET[isOfOne ? 'show' : query.kind]
  }

  /** The time and chance of the broker; null: it is not there yet. */
  get environment(): Environment | null {
    return this.#port.environment
  }
}
