import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { DefinitionStatus } from '../../state-machine/service/service-access.ts'
import type { OwnerAuthorizer } from '../auth/owner-authorizer.ts'

const POLL_INTERVAL_MS = 1_000
/**
 * While nothing is paused and no permission changes, webhooks, schedules and other service definitions are
 * scanned for pauses only once per this many polls.
 */
const POLLS_PER_IDLE_SCAN = 10
/**
 * The maximum number of pauses and resumptions that one scan logs. Deleting a user can pause 100,000
 * schedules.
 */
const LOG_LINES_MAX = 100

interface WatchedService {
  readonly service: string
  readonly statuses: () => Iterable<DefinitionStatus>
  paused: ReadonlyMap<string, string>
}

/**
 * Logs and counts the webhooks, schedules and other service definitions that are paused on this broker, for
 * example after their owner lost a permission (ADR 45). It only reports, and enforces nothing.
 */
export class PausedDefinitionMonitor {
  readonly #owners: OwnerAuthorizer
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #watched: WatchedService[] = []
  #scannedVersion = -1
  #pollCount = 0
  readonly #task: PeriodicTask

  constructor(owners: OwnerAuthorizer, environment: Environment, logger: Logger) {
    this.#owners = owners
    this.#environment = environment
    this.#logger = logger
    this.#task = new PeriodicTask(environment, POLL_INTERVAL_MS, () => this.#poll())
    owners.whenCanPause(() => void this.#task.start())
  }

  /**
   * Starts monitoring a service. `statuses` must list the definitions in the partitions that this broker
   * leads. Its result is consumed over several event loop iterations.
   */
  watch(service: string, statuses: () => Iterable<DefinitionStatus>): void {
    this.#watched.push({ service, statuses, paused: new Map() })
  }

  pausedCounts(): [service: string, count: number][] {
    return this.#watched.map(({ service, paused }) => [service, paused.size])
  }

  close(): void {
    this.#task.close()
  }

  async #poll(): Promise<void> {
    const { version } = this.#owners
    const isDue = version !== this.#scannedVersion || ++this.#pollCount % POLLS_PER_IDLE_SCAN === 0
    this.#scannedVersion = version
    const timeSlice = new TimeSlice(this.#environment)
    for (const watched of this.#watched)
      if (isDue || watched.paused.size > 0) await this.#scan(watched, timeSlice)
  }

  async #scan(watched: WatchedService, timeSlice: TimeSlice): Promise<void> {
    const { service } = watched
    const paused = new Map<string, string>()
    let changeCount = 0
    for (const [name, reason] of watched.statuses()) {
      const isRepeated = paused.has(name)
      if (reason !== null) paused.set(name, reason)
      const isLogged =
        !isRepeated && reason !== (watched.paused.get(name) ?? null) && ++changeCount <= LOG_LINES_MAX
      if (isLogged && reason === null) this.#logger.info('service definition resumed', { service, name })
      else if (isLogged) this.#logger.warn('service definition paused', { service, name, reason })
      if (timeSlice.isExpired) await timeSlice.next()
      if (this.#task.isClosed) return
    }
    if (changeCount > LOG_LINES_MAX)
      this.#logger.warn('more service definitions were paused or resumed', {
        service,
        count: changeCount - LOG_LINES_MAX,
      })
    watched.paused = paused
  }
}
