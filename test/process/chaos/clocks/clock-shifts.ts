/** A clock was ahead by `aheadMs` from the true Unix time `sinceMs`. */
interface Shift {
  readonly sinceMs: number
  readonly aheadMs: number
}

/** The history of each broker's clock offset. */
export class ClockShifts {
  readonly #shifts = new Map<number, Shift[]>()

  /** Records that a broker's clock is ahead by `aheadMs`, starting at `sinceMs`. */
  set(broker: number, aheadMs: number, sinceMs: number): void {
    const shifts = this.#shifts.get(broker) ?? []
    shifts.push({ sinceMs, aheadMs })
    this.#shifts.set(broker, shifts)
  }

  /** The intervals during which any clock was skewed. */
  get skewedIntervals(): readonly { readonly fromMs: number; readonly toMs: number }[] {
    return [...this.#shifts.values()].flatMap((shifts) =>
      shifts.flatMap(({ sinceMs, aheadMs }, index) =>
        aheadMs === 0 ? [] : [{ fromMs: sinceMs, toMs: endOf(shifts, index) }],
      ),
    )
  }

  /** Converts a reading of a broker's clock to the true time. Returns the earliest if several match. */
  trueMs(broker: number, readingMs: number): number {
    const shifts = this.#shifts.get(broker) ?? []
    const times = shifts.flatMap(({ sinceMs, aheadMs }, index) => {
      const ms = readingMs - aheadMs
      return sinceMs <= ms && ms < endOf(shifts, index) ? [ms] : []
    })
    return times[0] ?? readingMs
  }
}

function endOf(shifts: readonly Shift[], index: number): number {
  return shifts[index + 1]?.sinceMs ?? Number.POSITIVE_INFINITY
}
