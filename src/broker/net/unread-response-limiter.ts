import { HandleSet, type ItemHandle } from '../../base/high-churn-set.ts'

/** A connection that `UnreadResponseLimiter` can close to free the memory of its unread responses. */
export interface EvictableConnection {
  /** The memory used by responses that the kernel has not accepted yet. */
  readonly unreadBytes: number
  /** Closes the connection, which frees all its unread responses. */
  evict(): void
}

/**
 * Limits the memory of responses that clients have not read, across all connections. Above the limit, the
 * connections with the most unread bytes are closed, so that other clients can still be served. Records do
 * not count, because they are in files or in the shared cache.
 */
export class UnreadResponseLimiter {
  readonly capacityBytes: number
  readonly #connections = new HandleSet<EvictableConnection>()
  #usedBytes = 0

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  register(connection: EvictableConnection): ItemHandle<EvictableConnection> {
    return this.#connections.add(connection)
  }

  unregister(slot: ItemHandle<EvictableConnection>): void {
    this.#connections.remove(slot)
  }

  /**
   * Adjusts the memory total of unread responses by `bytes`, which may be negative, on behalf of a registered
   * connection. Closes connections if an increase exceeds the limit.
   */
  add(bytes: number): void {
    this.#usedBytes += bytes
    while (bytes > 0 && this.#usedBytes > this.capacityBytes && this.#evictLargest()) {
      // Evict until the total is within the limit or no connection has unread bytes.
    }
  }

  /** Closes the connection with the most unread bytes. Returns false if no connection has any. */
  #evictLargest(): boolean {
    let largest: ItemHandle<EvictableConnection> | null = null
    let largestBytes = 0
    for (const slot of this.#connections.handles()) {
      const { unreadBytes } = slot.item!
      if (unreadBytes <= largestBytes) continue
      largest = slot
      largestBytes = unreadBytes
    }
    if (largest === null) return false
    const connection = largest.item!
    this.#connections.remove(largest)
    connection.evict()
    return true
  }
}
