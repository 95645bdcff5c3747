/** The estimated heap size of an object or array, and of each of its entries, excluding string contents. */
const CONTAINER_BYTES = 56
const ENTRY_BYTES = 24

/**
 * Estimates the heap bytes that a parsed JSON value uses in addition to its text. This can be 30 times the
 * size of the text.
 */
export function estimateJsonHeapBytes(root: unknown): number {
  let bytes = 0
  const pending = [root]
  while (pending.length > 0) {
    const value = pending.pop()
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue
    const entries: readonly unknown[] = Array.isArray(value) ? value : Object.values(value)
    bytes += CONTAINER_BYTES + ENTRY_BYTES * entries.length
    for (const entry of entries) if (typeof entry === 'object') pending.push(entry)
  }
  return bytes
}
