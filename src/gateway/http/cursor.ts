import type { Positions } from './record-page.ts'

const CURSOR = /^\d{1,15}(?:\.\d{1,15})*$/

/** The offsets of all partitions of a topic, from the first on, as one word with dots between them. */
export function cursorOf(positions: Positions): string {
  const offsets = [...positions].sort(([a], [b]) => a - b)
  return offsets.map(([, offset]) => offset).join('.')
}

/** The positions that `cursorOf` was given; null: the text is none of its words. */
export function positionsOf(cursor: string): Positions | null {
  return CURSOR.test(cursor) ? new Map(cursor.split('.').map(Number).entries()) : null
}
