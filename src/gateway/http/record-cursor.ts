import type { ReadPositions } from './record-page.ts'

const CURSOR_PATTERN = /^\d{1,15}(?:\.\d{1,15})*$/

/**
 * Encodes the offsets of all partitions of a topic as a pagination cursor: dot-separated, in partition order.
 */
export function encodeRecordCursor(positions: ReadPositions): string {
  const offsets = [...positions].sort(([a], [b]) => a - b)
  return offsets.map(([, offset]) => offset).join('.')
}

/** Parses a pagination cursor into an offset per partition. Returns null if the cursor is malformed. */
export function decodeRecordCursor(cursor: string): ReadPositions | null {
  return CURSOR_PATTERN.test(cursor) ? new Map(cursor.split('.').map(Number).entries()) : null
}
