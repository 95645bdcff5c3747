/**
 * Returns an exponential backoff delay: `initialMs` if `retryCount` is 0, doubled for each further retry, up
 * to `delayMsMax`. For jitter, pass `random` in [0, 1), which scales the delay to between 50 % and 100 %.
 */
export function backoffMs(retryCount: number, initialMs: number, delayMsMax: number, random = 1): number {
  // The exponent is capped because 0 * Infinity is NaN.
  return Math.min(delayMsMax, initialMs * 2 ** Math.min(retryCount, 64)) * (0.5 + random / 2)
}
