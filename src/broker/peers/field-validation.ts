import type { Uuid } from '../../base/uuid.ts'

const TEXT_LENGTH_MAX = 500
const UUID_LENGTH = 16

/** Validators for the untrusted header fields of inter-broker frames. */

export function isBoundedString(value: unknown, lengthMax: number): value is string {
  return typeof value === 'string' && value.length <= lengthMax
}

/** Returns whether `value` is a safe integer of at least `min`. */
export function isIntegerAtLeast(value: unknown, min: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min
}

/** Returns whether `value` is a `Uuid`: a string of 16 one-byte characters. */
export function isUuid(value: unknown): value is Uuid {
  if (typeof value !== 'string' || value.length !== UUID_LENGTH) return false
  for (let index = 0; index < UUID_LENGTH; index++) if (value.charCodeAt(index) > 0xff) return false
  return true
}

/** Truncates a message from a peer for use in errors and logs. Returns '' if `value` is not a string. */
export function truncatePeerMessage(value: unknown): string {
  return typeof value === 'string' ? value.slice(0, TEXT_LENGTH_MAX) : ''
}
