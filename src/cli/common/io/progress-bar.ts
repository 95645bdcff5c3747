import { formatDuration } from '../time-arguments.ts'
import type { Io } from './io.ts'

const REDRAW_INTERVAL_MS = 100
const BAR_COLUMNS_MAX = 30

/** A progress bar on stderr. It is drawn only on a terminal, and at most ten times per second. */
export class ProgressBar {
  readonly #io: Io
  readonly #label: string
  readonly #startMs: number
  #lastDrawnMs = Number.NEGATIVE_INFINITY

  constructor(io: Io, label: string) {
    this.#io = io
    this.#label = label
    this.#startMs = io.environment.monotonicMs()
  }

  /** Redraws the progress bar with `text` next to it. `totalCount` is null if the total is unknown. */
  update(doneCount: number, totalCount: number | null, text: string): void {
    const { stderrColumns, environment } = this.#io
    if (stderrColumns === null) return
    const nowMs = environment.monotonicMs()
    if (nowMs - this.#lastDrawnMs < REDRAW_INTERVAL_MS) return
    this.#lastDrawnMs = nowMs
    const elapsedMs = nowMs - this.#startMs
    this.#io.setStatus(formatProgressLine(this.#label, doneCount, totalCount, text, elapsedMs, stderrColumns))
  }

  /** Removes the progress bar from the terminal. */
  clear(): void {
    this.#io.setStatus('')
  }
}

/** Formats a progress bar that fits into a terminal of `columns` characters. */
export function formatProgressLine(
  label: string,
  doneCount: number,
  totalCount: number | null,
  text: string,
  elapsedMs: number,
  columns: number,
): string {
  if (totalCount === null || totalCount <= 0)
    return `${label}  ${text}  ${formatDuration(elapsedMs)}`.slice(0, columns - 1)
  const fraction = Math.min(1, doneCount / totalCount)
  const timeLeft = fraction > 0 ? `  ${formatDuration((elapsedMs * (1 - fraction)) / fraction)} left` : ''
  const percent = `${String(Math.floor(fraction * 100)).padStart(3)}%`
  const freeColumns = columns - 1 - label.length - percent.length - text.length - timeLeft.length - 7
  if (freeColumns < 5) return `${label} ${percent}  ${text}`.slice(0, columns - 1)
  const width = Math.min(BAR_COLUMNS_MAX, freeColumns)
  const filled = Math.round(fraction * width)
  return `${label} [${'#'.repeat(filled)}${'.'.repeat(width - filled)}] ${percent}  ${text}${timeLeft}`
}
