import { NO_CHANGE, type ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf, type TimerChange } from '../../../../state-machine/state-machine.ts'
import { ClockJumpDetector } from '../../../../state-machine/timers/clock-jump-detector.ts'
import type { ClockCommand, SchedulerDecision, SchedulerEvent } from '../commands.ts'
import type { RunDispatcher } from '../runs/run-dispatcher.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import { advanceAfter, progressEvent, rewindProgress } from './schedule-store.ts'
import { withCurrentZoneData } from './zone-correction.ts'

/** A clock that returns to within this distance of its former course has been corrected. */
const SKEW_MS_MAX = 10_000
/**
 * The number of schedules whose next run times are recomputed in one step, which takes a few milliseconds.
 */
const RECOMPUTE_BATCH_SIZE = 50
/** The interval between checks for a backward jump of the wall clock. */
const CLOCK_CHECK_INTERVAL_MS = 10_000
/** The delay between batches of schedules whose next run times are recomputed. */
const RECOMPUTE_DELAY_MS = 50

export const CLOCK_CHECK_TIMER: TimerChange<ClockCommand> = {
  key: 'clock',
  delayMs: CLOCK_CHECK_INTERVAL_MS,
  command: { kind: 'check-clock' },
}

/** Corrects the stored times of schedules and runs after a failover, and after the wall clock was set back. */
export class ClockRecovery {
  readonly #stores: SchedulerStores
  readonly #dispatcher: RunDispatcher
  readonly #clock = new ClockJumpDetector()
  /**
   * The time from which schedules continue after the clock was set back, or null if no such jump is waiting
   * to be handled.
   */
  #rewindToMs: number | null = null
  #hasLeadChanged = false
  /** The wall clock minus the monotonic clock when this broker became the leader. */
  #initialOriginMs: number | null = null
  /** The number of backward jumps since this broker became the leader. */
  setBackCount = 0

  constructor(stores: SchedulerStores, dispatcher: RunDispatcher) {
    this.#stores = stores
    this.#dispatcher = dispatcher
  }

  /** Returns the timers of a new leader, whose time zone rules may differ from the previous leader's. */
  resume(): TimerChange<ClockCommand>[] {
    return this.#stores.schedules.count === 0 ? [] : [recomputeTimesTimer('', null), CLOCK_CHECK_TIMER]
  }

  observe(context: ServiceContext): void {
    const { leadMs = 0, monotonicMs } = context
    const jump = this.#clock.check({ wallMs: calendarMsOf(context), monotonicMs })
    this.#rewindToMs = jump?.sinceMs ?? this.#rewindToMs
    this.#initialOriginMs ??= context.wallMs - monotonicMs
    this.#hasLeadChanged ||= leadMs !== this.#stores.runs.leadMs
    this.#stores.runs.leadMs = leadMs
  }

  /**
   * Starts recomputing next run times if the clock was set back, because the stored times are then too far in
   * the future.
   */
  check(): SchedulerDecision {
    if (this.#stores.schedules.count === 0) return NO_CHANGE
    const fromMs = this.#rewindToMs
    if (fromMs === null && !this.#hasLeadChanged) return { events: [], timers: [CLOCK_CHECK_TIMER] }
    this.#rewindToMs = null
    this.#hasLeadChanged = false
    if (fromMs !== null) this.setBackCount++
    return { events: [], timers: [recomputeTimesTimer('', fromMs), CLOCK_CHECK_TIMER] }
  }

  recomputeTimes(after: string, sinceMs: number | null, context: ServiceContext): SchedulerDecision {
    const nowMs = calendarMsOf(context)
    const fromMs = sinceMs ?? nowMs
    const skewMs = nowMs - context.monotonicMs - this.#initialOriginMs!
    const undidForwardStep = sinceMs !== null && Math.abs(skewMs) <= SKEW_MS_MAX
    const events: SchedulerEvent[] = []
    let count = 0
    for (const id of this.#stores.schedules.namesFrom(after)) {
      if (id === after) continue
      const stored = this.#stores.schedules.get(id)!
      this.#stores.runs.resetTimers(id)
      events.push(...this.#dispatcher.clampWaitTimes(stored, context))
      if (!stored.progress.isPaused) {
        const parsed = this.#stores.parsedSchedules.get(stored)
        let progress = withCurrentZoneData(parsed, stored.progress, nowMs)
        if (progress.nextMs === null || progress.nextMs > nowMs) {
          const rewound = rewindProgress(parsed, progress, fromMs, context, undidForwardStep)
          const advanced = advanceAfter(parsed, rewound, fromMs)
          if (advanced.nextMs !== progress.nextMs || rewound !== progress) progress = advanced
        }
        if (progress !== stored.progress) events.push(progressEvent(stored, progress))
      }
      if (++count === RECOMPUTE_BATCH_SIZE) return { events, timers: [recomputeTimesTimer(id, sinceMs)] }
    }
    return { events }
  }
}

/** Returns a timer that recomputes the next run times of the schedules whose names sort after `after`. */
function recomputeTimesTimer(after: string, fromMs: number | null): TimerChange<ClockCommand> {
  return { key: 'clocks', delayMs: RECOMPUTE_DELAY_MS, command: { kind: 'recompute-times', after, fromMs } }
}
