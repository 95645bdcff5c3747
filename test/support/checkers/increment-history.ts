/** An increment by one or a read of a counter that starts at 0. Both return the counter's value. */
export interface IncrementOperation {
  readonly kind: 'increment' | 'read'
  readonly sentMs: number
  readonly completedMs: number
  /** Null if the outcome is unknown. An increment may then take effect once at any later time, or never. */
  readonly value: number | null
}

/**
 * Checks one counter's history for linearizability. The values determine the order, so no search is needed.
 * Returns a violation message, or null if the history is linearizable.
 */
export function findIncrementViolation(history: readonly IncrementOperation[]): string | null {
  const bySendTime = [...history].sort((one, other) => one.sentMs - other.sentMs)
  const unknown = bySendTime.filter(({ kind, value }) => kind === 'increment' && value === null)
  const rankOf = ({ kind, value }: IncrementOperation): number => value! + (kind === 'read' ? 0.5 : 0)
  const known = bySendTime
    .filter(({ value }) => value !== null)
    .sort((one, other) => rankOf(one) - rankOf(other))
  let count = 0
  let nowMs = 0
  for (const operation of known) {
    const violation = (reason: string): string => `not linearizable, ${reason}: ${JSON.stringify(operation)}`
    if (operation.kind === 'increment') count++
    for (; count < operation.value! && unknown.length > 0; count++)
      nowMs = Math.max(nowMs, unknown.shift()!.sentMs)
    if (count !== operation.value) return violation(`expected ${count}`)
    nowMs = Math.max(nowMs, operation.sentMs)
    if (nowMs > operation.completedMs) return violation('completed before a preceding operation was sent')
  }
  return null
}
