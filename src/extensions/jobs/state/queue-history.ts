import type { ScrapeTime } from '../../../state-machine/service/status/service-metric.ts'

const MINUTE_MS = 60_000
const MINUTE_COUNT = 60
/** The position of each value in the row of a minute. */
const AT = { enqueued: 0, completed: 1, failed: 2, retried: 3, started: 4, waitMsSum: 5, waitMsMax: 6 }
const ROW_LENGTH = Object.keys(AT).length

/** The events of a queue in one minute. */
export type QueueMinute = Readonly<Record<keyof typeof AT | 'startMs', number>>

/** A ring buffer with the last hour of a queue's events. It exists only in the leader's memory. */
export class QueueHistory {
  readonly #values = new Float32Array(MINUTE_COUNT * ROW_LENGTH)
  /** The first and the last recorded minute of Unix time. */
  #first = Number.POSITIVE_INFINITY
  #last = -1
  #clockOffsetMs: number | undefined

  /** Starts the history. Restarts it after a clock step, because the skipped minutes would look idle. */
  observeClock({ wallMs, monotonicMs }: ScrapeTime): void {
    const offsetMs = wallMs - monotonicMs
    if (Math.abs(offsetMs - (this.#clockOffsetMs ?? offsetMs)) >= MINUTE_MS) {
      this.#first = Number.POSITIVE_INFINITY
      this.#last = -1
    }
    this.#clockOffsetMs = offsetMs
    this.#advance(wallMs)
  }

  add(event: 'enqueued' | 'completed' | 'failed' | 'retried', count: number, wallMs: number): void {
    this.#values[this.#advance(wallMs) + AT[event]]! += count
  }

  addStart(waitMs: number, wallMs: number): void {
    const values = this.#values
    const row = this.#advance(wallMs)
    values[row + AT.started]!++
    values[row + AT.waitMsSum]! += waitMs
    values[row + AT.waitMsMax] = Math.max(values[row + AT.waitMsMax]!, waitMs)
  }

  /** Returns the minutes that this leader has observed, oldest first. The first and the last can be partial. */
  minutes(time: ScrapeTime): QueueMinute[] {
    this.observeClock(time)
    const first = Math.max(this.#first, this.#last - MINUTE_COUNT + 1)
    return Array.from({ length: this.#last - first + 1 }, (_, index) => {
      const values = Object.entries(AT).map(([name, at]) => [name, this.#values[rowOf(first + index) + at]])
      return { startMs: (first + index) * MINUTE_MS, ...Object.fromEntries(values) }
    })
  }

  /** Clears the rows of the minutes that have begun, and returns the position of the current row. */
  #advance(wallMs: number): number {
    const minute = Math.floor(wallMs / MINUTE_MS)
    if (minute > this.#last) {
      for (let each = Math.max(this.#last, minute - MINUTE_COUNT) + 1; each <= minute; each++)
        this.#values.fill(0, rowOf(each), rowOf(each) + ROW_LENGTH)
      this.#first = Math.min(this.#first, minute)
      this.#last = minute
    }
    return rowOf(this.#last)
  }
}

function rowOf(minute: number): number {
  return (minute % MINUTE_COUNT) * ROW_LENGTH
}
