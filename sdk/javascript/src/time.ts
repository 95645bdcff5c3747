/** The clock and timers of a client. Replace them in tests. */
export interface ClientTime {
  /** Returns the time of a monotonic clock, in milliseconds. */
  monotonicMs(): number
  setTimer(delayMs: number, callback: () => void): { cancel(): void }
}

/** The longest delay that `setTimeout` supports. A longer one would fire immediately. */
const TIMER_MS_MAX = 0x7fff_ffff
const FIRST_BACKOFF_MS = 50
const BACKOFF_MS_MAX = 1_000

export const SYSTEM_TIME: ClientTime = {
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, Math.min(Math.max(0, Math.ceil(delayMs)), TIMER_MS_MAX))
    return { cancel: () => clearTimeout(timer) }
  },
}

/** Returns the delay before a retry: exponential backoff with jitter. `retryCount` starts at 0. */
export function backoffMs(retryCount: number, delayMsMax = BACKOFF_MS_MAX): number {
  return Math.min(FIRST_BACKOFF_MS * 2 ** retryCount, delayMsMax, BACKOFF_MS_MAX) * (0.5 + Math.random() / 2)
}

/**
 * Calls `listener` when one of the signals aborts, or now if one already has. Returns a function that
 * unsubscribes. `AbortSignal.any` would leak memory for each call on Node.js 20.
 */
export function onAbort(
  signals: readonly (AbortSignal | undefined)[],
  listener: (reason: unknown) => void,
): () => void {
  const notify = (): void => {
    const aborted = signals.find((signal) => signal?.aborted)
    if (aborted !== undefined) listener(aborted.reason)
  }
  notify()
  for (const signal of signals) signal?.addEventListener('abort', notify)
  return () => {
    for (const signal of signals) signal?.removeEventListener('abort', notify)
  }
}

/** Resolves after `delayMs`, or as soon as one of the signals aborts. */
export async function sleep(
  time: ClientTime,
  delayMs: number,
  ...signals: readonly (AbortSignal | undefined)[]
): Promise<void> {
  let wake = (): void => {}
  const woken = new Promise<void>((resolve) => {
    wake = resolve
  })
  const timer = time.setTimer(delayMs, wake)
  const unsubscribe = onAbort(signals, wake)
  await woken
  timer.cancel()
  unsubscribe()
}
