/**
 * Delta-encodes descending timestamps as small numbers: the first timestamp, followed by the gap to each next
 * one.
 */
export function encodeDeltas(timestamps: ArrayLike<number>): readonly number[] {
  const deltas: number[] = []
  for (let index = 0; index < timestamps.length; index++)
    deltas.push(index === 0 ? timestamps[0]! : timestamps[index - 1]! - timestamps[index]!)
  return deltas
}

/** Restores the descending timestamps that `encodeDeltas` encoded. */
export function decodeDeltas(deltas: readonly number[]): readonly number[] {
  const timestamps: number[] = []
  for (const [index, delta] of deltas.entries())
    timestamps.push(index === 0 ? delta : timestamps[index - 1]! - delta)
  return timestamps
}
