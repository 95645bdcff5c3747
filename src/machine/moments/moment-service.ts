import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import { type AgendaOwner, MomentAgenda, type OpenAgenda } from './agenda.ts'
import { ClockWatch } from './clock-watch.ts'
import type { MomentBlocks } from './moment-blocks.ts'

/**
 * How often the wall clock is looked at, since nobody tells when it steps forward: while something is due within a day, and while
 * everything is further away.
 */
const LOOK_MS = 1_000
const FAR_LOOK_MS = 60_000
const FAR_MS = 24 * 60 * 60_000

interface MomentServiceOptions {
  readonly environment: Environment
  readonly logger: Logger
  /** null: all is kept in memory. */
  readonly blocks: MomentBlocks | null
}

/**
 * The service that tells machines what is due by the wall clock, with one timer for all of them, and none while nothing
 * is pending. Nothing of it outlives the process: a machine that is loaded adds its moments again.
 */
export class MomentService {
  readonly #options: MomentServiceOptions
  readonly #agendas = new Set<MomentAgenda>()
  readonly #clock = new ClockWatch()
  #timer: Timer | null = null
  /** The timer is being set again, or that follows from what is under way. */
  #isSetting = false
  #isClosed = false

  constructor(options: MomentServiceOptions) {
    this.#options = options
  }

  open(owner: AgendaOwner): OpenAgenda {
    const { environment, blocks, logger } = this.#options
    const agenda: MomentAgenda = new MomentAgenda({
      owner,
      environment,
      blocks,
      onSooner: () => this.#setLater(),
      onLost: () =>
        logger.warn(
          'failed to read timers (such as due times of schedules and delayed records) from disk; rebuilding them',
        ),
      onClose: () => this.#agendas.delete(agenda),
    })
    this.#agendas.add(agenda)
    return agenda
  }

  /** Closes all agendas. Resolves when the disk is left alone. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const agenda of [...this.#agendas]) agenda.close()
    await this.#options.blocks?.close()
  }

  /** Once for all that is added in a turn. */
  #setLater(): void {
    if (this.#isSetting) return
    this.#isSetting = true
    this.#options.environment.afterTurn(() => this.#setTimer())
  }

  #setTimer(): void {
    this.#isSetting = false
    this.#timer?.cancel()
    this.#timer = null
    this.#lookAtClock()
    const waitMs = this.#waitMs()
    if (this.#isClosed || waitMs === Number.POSITIVE_INFINITY) return
    const lookMs = waitMs > FAR_MS ? FAR_LOOK_MS : LOOK_MS
    this.#timer = this.#options.environment.setTimer(Math.min(Math.max(0, waitMs), lookMs), () => {
      this.#isSetting = true
      void this.#work()
    })
  }

  #lookAtClock(): void {
    const { environment, logger } = this.#options
    const step = this.#clock.look({
      wallMs: environment.wallMs(),
      monotonicMs: environment.monotonicMs(),
    })
    if (step !== null)
      logger.warn('the system clock jumped backward; schedules and delayed records will run later', {
        byMs: Math.round(step.byMs),
      })
  }

  #waitMs(): number {
    const wallMs = this.#options.environment.wallMs()
    const monotonicMs = this.#options.environment.monotonicMs()
    let waitMs = Number.POSITIVE_INFINITY
    for (const agenda of this.#agendas) waitMs = Math.min(waitMs, agenda.waitMs(wallMs, monotonicMs))
    return waitMs
  }

  /** Goes round until no agenda has anything to do. */
  async #work(): Promise<void> {
    const { environment } = this.#options
    const turn = new Turn(environment)
    while (this.#waitMs() <= 0) {
      for (const agenda of [...this.#agendas]) {
        if (agenda.waitMs(environment.wallMs(), environment.monotonicMs()) <= 0) agenda.work()
        if (turn.isOver) await turn.next()
      }
    }
    this.#setTimer()
  }
}
