/**
 * The bytes at which a window is full for large messages, and for small ones. Both are below the size at which the
 * data connection drops a message. The gap lets a follower's current partitions overtake those that are catching up.
 */
const WINDOW_BYTES_MAX = { large: 4 * 1024 * 1024, small: 6 * 1024 * 1024 } as const
const SMALL_MESSAGE_BYTES_MAX = 64 * 1024
/** The approximate size of an append message without its record batches. */
const MESSAGE_OVERHEAD_BYTES = 128

/**
 * Limits the bytes that all partitions together are reading for one broker, or have in its send queue. Partitions
 * wait here before they read. If they all read at once after a stall, the queue would drop most messages, and the
 * work of catching up would grow with the square of the backlog.
 */
export class SendWindow {
  #usedBytes = 0
  readonly #waiting = { small: new Set<() => void>(), large: new Set<() => void>() }

  /** Returns whether a message of about `byteLength` may be read now. If not, `resume` is called in its turn. */
  admits(byteLength: number, resume: () => void): boolean {
    const size = byteLength <= SMALL_MESSAGE_BYTES_MAX ? 'small' : 'large'
    if (this.#usedBytes < WINDOW_BYTES_MAX[size]) return true
    this.#waiting[size].add(resume)
    return false
  }

  /** Counts a message until `release`. */
  reserve(byteLength: number): void {
    this.#usedBytes += byteLength + MESSAGE_OVERHEAD_BYTES
  }

  /** Reverses `reserve`, and resumes waiting partitions. Must not be called from within a Raft group. */
  release(byteLength: number): void {
    this.#usedBytes -= byteLength + MESSAGE_OVERHEAD_BYTES
    this.#resume(this.#waiting.small, WINDOW_BYTES_MAX.small)
    this.#resume(this.#waiting.large, WINDOW_BYTES_MAX.large)
  }

  #resume(waiting: Set<() => void>, bytesMax: number): void {
    if (waiting.size === 0) return
    for (const resume of waiting) {
      if (this.#usedBytes >= bytesMax) return
      waiting.delete(resume)
      resume()
    }
  }
}
