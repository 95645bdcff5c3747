/** How long a partition remembers the Idempotency-Key of a record write, an enqueue or an increment. */
export const KEY_RETENTION_MS = 24 * 60 * 60 * 1000
