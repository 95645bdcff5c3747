import { ANONYMOUS } from '../../base/access.ts'
import type { RespCall } from '../../base/resp-command.ts'

/** The most arguments of a command, its name among them. */
export const WORDS_MAX = 1_024
/** The longest argument, and the longest command. */
export const WORD_BYTES_MAX = 64 * 1024
const COMMAND_BYTES_MAX = 128 * 1024
/** The longest line of words. */
const LINE_BYTES_MAX = 4 * 1024
/** A sign and the digits of a length, with room for some zeros. */
const DIGITS_MAX = 12

/** Not all of the command is there yet. */
export const MORE = -1
/** It is none, and nothing that follows can be read: `fault` says why. */
export const FAULT = -2

const [LF, CR, SPACE, TAB, STAR, DOLLAR, MINUS, ZERO, NINE] = [10, 13, 32, 9, 42, 36, 45, 48, 57] as const
/** The first words of HTTP that are no command, and a header that every browser sends. */
const HTTP_WORD = /^(?:POST|PUT|HEAD|OPTIONS|DELETE|PATCH|CONNECT|TRACE|HOST:)$/

/**
 * The reader of RESP's commands. Where the words of the last one lie is all that it keeps, so that one reader serves many connections:
 *
 *     *2\r\n $4\r\nECHO\r\n $2\r\nhi\r\n      an array of words, each with its length
 *     ECHO hi\r\n                             the same as a line, as people type it
 */
export class CommandReader implements RespCall {
  readonly afterTurn: RespCall['afterTurn']
  #bytes: Buffer = Buffer.alloc(0)
  readonly #starts = new Int32Array(WORDS_MAX)
  readonly #ends = new Int32Array(WORDS_MAX)
  #number = 0
  /** The words of the last command; 0: it was empty, and is passed over. */
  wordCount = 0
  fault = ''
  /** Set by the connection before it handles a command. */
  principal = ANONYMOUS

  constructor(afterTurn: RespCall['afterTurn']) {
    this.afterTurn = afterTurn
  }

  /** Reads the command that begins at `start`. Returns where the next one begins, or MORE or FAULT. The bytes are borrowed until then. */
  read(bytes: Buffer, start: number, end: number): number {
    this.#bytes = bytes
    this.wordCount = 0
    if (start >= end) return MORE
    return bytes[start] === STAR ? this.#readArray(start, end) : this.#readLine(start, end)
  }

  /** The name of the last command, in capitals. */
  get name(): string {
    return this.#bytes.latin1Slice(this.#starts[0]!, this.#ends[0]!).toUpperCase()
  }

  get count(): number {
    return this.wordCount - 1
  }

  text(index: number): string {
    return this.#bytes.utf8Slice(this.#starts[index + 1]!, this.#ends[index + 1]!)
  }

  bytes(index: number): Buffer {
    return this.#bytes.subarray(this.#starts[index + 1]!, this.#ends[index + 1]!)
  }

  integer(index: number): number | null {
    const end = this.#ends[index + 1]!
    const start = this.#starts[index + 1]!
    const isNegative = this.#bytes[start] === MINUS
    const from = isNegative ? start + 1 : start
    if (from === end) return null
    let value = 0
    for (let at = from; at < end; at++) {
      const digit = this.#bytes[at]! - ZERO
      if (digit < 0 || digit > 9) return null
      value = value * 10 + digit
      if (value > Number.MAX_SAFE_INTEGER) return null
    }
    return isNegative ? 0 - value : value
  }

  #readArray(start: number, end: number): number {
    let at = this.#readNumber(start + 1, end)
    if (at < 0) return at
    const count = this.#number
    if (count > WORDS_MAX)
      return this.#refuse(`invalid multibulk length: the maximum is ${WORDS_MAX} arguments`)
    for (let index = 0; index < count; index++) {
      if (at >= end) return MORE
      if (this.#bytes[at] !== DOLLAR) return this.#refuse("expected '$' and the length of an argument")
      at = this.#readNumber(at + 1, end)
      if (at < 0) return at
      const length = this.#number
      if (length < 0 || length > WORD_BYTES_MAX)
        return this.#refuse(`invalid bulk length: the maximum is ${WORD_BYTES_MAX} bytes`)
      this.#starts[index] = at
      this.#ends[index] = at + length
      at += length + 2
      if (at - start > COMMAND_BYTES_MAX)
        return this.#refuse(`command too large: the maximum is ${COMMAND_BYTES_MAX} bytes`)
      if (at > end) return MORE
      if (this.#bytes[at - 2] !== CR || this.#bytes[at - 1] !== LF)
        return this.#refuse('an argument is longer than its declared length')
    }
    this.wordCount = Math.max(0, count)
    return at
  }

  /** Reads a number and the end of its line to `#number`. Returns what lies behind. */
  #readNumber(start: number, end: number): number {
    const bytes = this.#bytes
    const isNegative = start < end && bytes[start] === MINUS
    let value = 0
    let at = isNegative ? start + 1 : start
    for (; at < end && bytes[at] !== CR; at++) {
      const byte = bytes[at]!
      if (byte < ZERO || byte > NINE || at - start > DIGITS_MAX) return this.#refuse('invalid length')
      value = value * 10 + byte - ZERO
    }
    if (at + 1 >= end) return MORE
    if (bytes[at + 1] !== LF || at === start) return this.#refuse('invalid length')
    this.#number = isNegative ? -value : value
    return at + 2
  }

  #readLine(start: number, end: number): number {
    const bytes = this.#bytes
    const first = bytes[start]!
    // TLS begins with 22, and most of what is no text soon has such a byte too.
    if (first < SPACE && first !== CR && first !== LF && first !== TAB)
      return this.#refuse(
        "expected '*' but got binary data; check that the client uses RESP and that its TLS setting matches this port",
      )
    const lineEnd = Math.min(end, start + LINE_BYTES_MAX)
    let at = start
    let count = 0
    for (let wordStart = -1; ; at++) {
      if (at === lineEnd) return at === end ? MORE : this.#refuse('too big inline request')
      const byte = bytes[at]!
      const isSpace = byte === SPACE || byte === CR || byte === LF || byte === TAB
      if (!isSpace && wordStart < 0) wordStart = at
      if (isSpace && wordStart >= 0) {
        if (count === WORDS_MAX) return this.#refuse('too big inline request')
        this.#starts[count] = wordStart
        this.#ends[count++] = at
        wordStart = -1
      }
      if (byte === LF) break
    }
    this.wordCount = count
    if (count > 0 && (HTTP_WORD.test(this.name) || this.text(count - 2).startsWith('HTTP/')))
      return this.#refuse("received an HTTP request on the Redis port; use the broker's HTTP port")
    return at + 1
  }

  #refuse(fault: string): number {
    this.fault = `Protocol error: ${fault}`
    return FAULT
  }
}
