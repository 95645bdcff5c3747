/** The position of one command's reply in a `ReplyQueue`. */
interface PendingReply {
  /** Whether the connection's session produces the reply. */
  readonly isFromSession: boolean
  /** Null until the command completes. */
  encoded: string | null
  next: PendingReply | null
}

/** Puts the replies of one connection into command order. Replies are RESP in latin1 strings. */
export class ReplyQueue {
  #head: PendingReply | null = null
  #tail: PendingReply | null = null
  /** The number of commands from the oldest incomplete one to the newest. */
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
    else this.complete(this.reserve(false), encoded)
  }

  reserve(isFromSession: boolean): PendingReply {
    const pending = { isFromSession, encoded: null, next: null }
    if (this.#tail === null) this.#head = pending
    else this.#tail.next = pending
    this.#tail = pending
    this.count++
    return pending
  }

  complete(pending: PendingReply, encoded: string): void {
    pending.encoded = encoded
    this.blockedBytes += encoded.length
    for (let head = this.#head; head !== null && head.encoded !== null; head = this.#head) {
      this.output += head.encoded
      this.blockedBytes -= head.encoded.length
      this.count--
      this.#head = head.next
      head.next = null
    }
    if (this.#head === null) this.#tail = null
  }
}
