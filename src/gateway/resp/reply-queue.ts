/** The maximum number of commands in a `PendingReplies`. They stay charged until the last one completes. */
const GROUP_COMMANDS_MAX = 16

/** The position in a `ReplyQueue` of consecutive commands that complete in order. */
export interface PendingReplies {
  /** Whether the connection's session produces the replies. Otherwise, there is only one command. */
  readonly isFromSession: boolean
  commandCount: number
  completedCount: number
  /** The request memory of the commands. */
  bytes: number
  /** The replies that wait for an earlier command. */
  encoded: string
  next: PendingReplies | null
}

/** Puts the replies of one connection into command order. Replies are RESP in latin1 strings. */
export class ReplyQueue {
  #head: PendingReplies | null = null
  #tail: PendingReplies | null = null
  /** The number of commands from the oldest incomplete group to the newest command. */
  count = 0
  /** The size of the replies that wait for an earlier command. */
  blockedBytes = 0
  /** The data that is ready to be sent. The connection clears it. */
  output = ''

  /** Whether the oldest incomplete command belongs to the session. */
  get awaitsSession(): boolean {
    return this.#head?.isFromSession === true
  }

  /** Adds the reply of a command that completed immediately. */
  add(encoded: string): void {
    if (this.#head === null) this.output += encoded
    else this.complete(this.reserve(false, 0), encoded)
  }

  /** Adds an incomplete command. Pipelined commands of the session share a group, which saves allocations. */
  reserve(isFromSession: boolean, bytes: number): PendingReplies {
    const tail = this.#tail
    this.count++
    if (
      isFromSession &&
      tail?.isFromSession &&
      tail.completedCount === 0 &&
      tail.commandCount < GROUP_COMMANDS_MAX
    ) {
      tail.commandCount++
      tail.bytes += bytes
      return tail
    }
    this.#tail = { isFromSession, commandCount: 1, completedCount: 0, bytes, encoded: '', next: null }
    if (tail === null) this.#head = this.#tail
    else tail.next = this.#tail
    return this.#tail
  }

  /** Completes the oldest incomplete command of a group. */
  complete(pending: PendingReplies, encoded: string): void {
    pending.completedCount++
    if (pending !== this.#head) {
      pending.encoded += encoded
      this.blockedBytes += encoded.length
      return
    }
    this.output += encoded
    for (let head = pending; head.completedCount === head.commandCount; ) {
      this.count -= head.commandCount
      this.#head = head.next
      head.next = null
      if (this.#head === null) {
        this.#tail = null
        return
      }
      head = this.#head
      this.output += head.encoded
      this.blockedBytes -= head.encoded.length
      head.encoded = ''
    }
  }
}
