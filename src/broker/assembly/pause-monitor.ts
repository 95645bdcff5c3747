import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import type { DefinitionStatus } from '../../machine/system/service-access.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import type { Owners } from './owners.ts'

const POLL_MS = 1_000
/** While nothing is paused and no permission changes, only every so many polls scan the definitions. */
const IDLE_POLLS = 10
/** The most log lines of one scan. Deleting a user can pause 100,000 schedules. */
const LOGGED_MAX = 100

interface Watched {
  readonly service: string
  readonly statuses: () => Iterable<DefinitionStatus>
  paused: ReadonlyMap<string, string>
}

/** Logs and counts the definitions on this broker that are paused (ADR 45). It only reports, and enforces nothing. */
export class PauseMonitor {
  readonly #owners: Pick<Owners, 'whenCanPause' | 'version'>
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #watched: Watched[] = []
  #scannedVersion = -1
  #pollCount = 0
  #timer: Timer | null = null
  #isClosed = false

  constructor(owners: Pick<Owners, 'whenCanPause' | 'version'>, environment: Environment, logger: Logger) {
    this.#owners = owners
    this.#environment = environment
    this.#logger = logger
    owners.whenCanPause(() => this.#schedule())
  }

  /** `statuses` must list the definitions that this broker leads. It is iterated across turns of the event loop. */
  watch(service: string, statuses: () => Iterable<DefinitionStatus>): void {
    this.#watched.push({ service, statuses, paused: new Map() })
  }

  samples(): readonly SystemSample[] {
    return this.#watched.map(({ service, paused }) => ({ labels: { service }, value: paused.size }))
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    if (!this.#isClosed) this.#timer = this.#environment.setTimer(POLL_MS, () => void this.#poll())
  }

  async #poll(): Promise<void> {
    const { version } = this.#owners
    const isDue = version !== this.#scannedVersion || ++this.#pollCount % IDLE_POLLS === 0
    this.#scannedVersion = version
    const turn = new Turn(this.#environment)
    for (const watched of this.#watched) if (isDue || watched.paused.size > 0) await this.#scan(watched, turn)
    this.#schedule()
  }

  async #scan(watched: Watched, turn: Turn): Promise<void> {
    const { service } = watched
    const paused = new Map<string, string>()
    let changeCount = 0
    for (const [name, reason] of watched.statuses()) {
      const isRepeated = paused.has(name)
      if (reason !== null) paused.set(name, reason)
      const isLogged =
        !isRepeated && reason !== (watched.paused.get(name) ?? null) && ++changeCount <= LOGGED_MAX
      if (isLogged && reason === null) this.#logger.info('service definition resumed', { service, name })
      else if (isLogged) this.#logger.warn('service definition paused', { service, name, reason })
      if (turn.isOver) await turn.next()
      if (this.#isClosed) return
    }
    if (changeCount > LOGGED_MAX)
      this.#logger.warn('more service definitions were paused or resumed', {
        service,
        count: changeCount - LOGGED_MAX,
      })
    watched.paused = paused
  }
}
