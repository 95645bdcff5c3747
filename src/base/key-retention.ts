/** How long a partition remembers an Idempotency-Key. */
export const KEY_RETENTION_MS = 24 * 60 * 60 * 1000
