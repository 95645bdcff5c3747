import type { RespCall } from '../../extensions/api/resp-command.ts'
import { ANONYMOUS } from '../../security/model/access-control.ts'

/** The maximum number of arguments in a Redis command, including the command name. */
export const RESP_ARGS_MAX = 1_024
/** The maximum size of one argument of a Redis command. */
export const RESP_ARG_BYTES_MAX = 64 * 1024
const COMMAND_BYTES_MAX = 128 * 1024
/** The maximum size of an inline (plain text) command. */
const INLINE_BYTES_MAX = 4 * 1024
/** The maximum characters in a length prefix, allowing for a sign and some leading zeros. */
const DIGITS_MAX = 12

/** Returned by `CommandReader.read` if the command has not been received completely. */
export const READ_INCOMPLETE = -1
/**
 * Returned by `CommandReader.read` on a protocol error, after which no further input can be parsed.
 * `errorMessage` has the reason.
 */
export const READ_INVALID = -2

const [LF, CR, SPACE, TAB, STAR, DOLLAR, MINUS, ZERO, NINE] = [10, 13, 32, 9, 42, 36, 45, 48, 57] as const
/**
 * Detects HTTP sent to the Redis port: the HTTP methods that are not Redis commands, and the Host header that
 * every browser sends.
 */
const HTTP_TOKEN = /^(?:POST|PUT|HEAD|OPTIONS|DELETE|PATCH|CONNECT|TRACE|HOST:)$/

/**
 * A zero-copy parser for RESP commands. It stores only the argument positions of the last command, so many
 * connections can share one instance. It accepts two formats:
 *
 *     *2\r\n $4\r\nECHO\r\n $2\r\nhi\r\n      an array of bulk strings
 *     ECHO hi\r\n                             an inline command
 */
export class CommandReader implements RespCall {
  readonly defer: RespCall['defer']
  #bytes: Buffer = Buffer.alloc(0)
  readonly #starts = new Int32Array(RESP_ARGS_MAX)
  readonly #ends = new Int32Array(RESP_ARGS_MAX)
  #number = 0
  /**
   * The number of arguments in the last command, including its name. 0 for an empty command, which is
   * skipped.
   */
  tokenCount = 0
  errorMessage = ''
  /** The authenticated user. The connection sets it before handling each command. */
  principal = ANONYMOUS

  constructor(afterTurn: RespCall['defer']) {
    this.defer = afterTurn
  }

  /**
   * Parses the command at `start`. Returns the position of the next command, `READ_INCOMPLETE` or
   * `READ_INVALID`. The reader borrows `bytes` until the next call.
   */
  read(bytes: Buffer, start: number, end: number): number {
    this.#bytes = bytes
    this.tokenCount = 0
    if (start >= end) return READ_INCOMPLETE
    return bytes[start] === STAR ? this.#readArray(start, end) : this.#readInline(start, end)
  }

  /** The name of the last parsed command, in upper case. */
  get name(): string {
    return this.#bytes.latin1Slice(this.#starts[0]!, this.#ends[0]!).toUpperCase()
  }

  get count(): number {
    return this.tokenCount - 1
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
    for (let position = from; position < end; position++) {
      const digit = this.#bytes[position]! - ZERO
      if (digit < 0 || digit > 9) return null
      value = value * 10 + digit
      if (value > Number.MAX_SAFE_INTEGER) return null
    }
    return isNegative ? 0 - value : value
  }

  #readArray(start: number, end: number): number {
    let position = this.#readNumber(start + 1, end)
    if (position < 0) return position
    const count = this.#number
    if (count > RESP_ARGS_MAX)
      return this.#fail(`invalid multibulk length: the maximum is ${RESP_ARGS_MAX} arguments`)
    for (let index = 0; index < count; index++) {
      if (position >= end) return READ_INCOMPLETE
      if (this.#bytes[position] !== DOLLAR) return this.#fail("expected '$' and the length of an argument")
      position = this.#readNumber(position + 1, end)
      if (position < 0) return position
      const length = this.#number
      if (length < 0 || length > RESP_ARG_BYTES_MAX)
        return this.#fail(`invalid bulk length: the maximum is ${RESP_ARG_BYTES_MAX} bytes`)
      this.#starts[index] = position
      this.#ends[index] = position + length
      position += length + 2
      if (position - start > COMMAND_BYTES_MAX)
        return this.#fail(`command too large: the maximum is ${COMMAND_BYTES_MAX} bytes`)
      if (position > end) return READ_INCOMPLETE
      if (this.#bytes[position - 2] !== CR || this.#bytes[position - 1] !== LF)
        return this.#fail('an argument is longer than its declared length')
    }
    this.tokenCount = Math.max(0, count)
    return position
  }

  /**
   * Parses a CRLF-terminated integer into `#number`. Returns the position after the CRLF, `READ_INCOMPLETE`
   * or `READ_INVALID`.
   */
  #readNumber(start: number, end: number): number {
    const bytes = this.#bytes
    const isNegative = start < end && bytes[start] === MINUS
    let value = 0
    const firstDigit = isNegative ? start + 1 : start
    let position = firstDigit
    for (; position < end && bytes[position] !== CR; position++) {
      const byte = bytes[position]!
      if (byte < ZERO || byte > NINE || position - start > DIGITS_MAX) return this.#fail('invalid length')
      value = value * 10 + byte - ZERO
    }
    if (position + 1 >= end) return READ_INCOMPLETE
    if (bytes[position + 1] !== LF || position === firstDigit) return this.#fail('invalid length')
    this.#number = isNegative ? -value : value
    return position + 2
  }

  #readInline(start: number, end: number): number {
    const bytes = this.#bytes
    const first = bytes[start]!
    // Detect binary input. A TLS handshake starts with byte 22, and most other binary data soon has a control
    // byte too.
    if (first < SPACE && first !== CR && first !== LF && first !== TAB)
      return this.#fail(
        "expected '*' but got binary data; check that the client uses RESP and that its TLS setting matches this port",
      )
    const lineEnd = Math.min(end, start + INLINE_BYTES_MAX)
    let position = start
    let count = 0
    for (let tokenStart = -1; ; position++) {
      if (position === lineEnd)
        return position === end ? READ_INCOMPLETE : this.#fail('too big inline request')
      const byte = bytes[position]!
      const isSpace = byte === SPACE || byte === CR || byte === LF || byte === TAB
      if (!isSpace && tokenStart < 0) tokenStart = position
      if (isSpace && tokenStart >= 0) {
        if (count === RESP_ARGS_MAX) return this.#fail('too big inline request')
        this.#starts[count] = tokenStart
        this.#ends[count++] = position
        tokenStart = -1
      }
      if (byte === LF) break
    }
    this.tokenCount = count
    if (count > 0 && (HTTP_TOKEN.test(this.name) || this.text(count - 2).startsWith('HTTP/')))
      return this.#fail("received an HTTP request on the Redis port; use the broker's HTTP port")
    return position + 1
  }

  #fail(reason: string): number {
    this.errorMessage = `Protocol error: ${reason}`
    return READ_INVALID
  }
}
