import { readLatin1 } from '../../base/bytes.ts'
import type { RespCall, RespCommand } from '../../endpoint/resp-command.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { splitInline } from './split-inline.ts'

/** The arguments of a command with `inputLimits`, including its name. */
const LARGE_ARGS_MAX = 16_384
/** The size limits of all other commands. */
export const SMALL_INPUT = { argsMax: 1_024, argBytesMax: 64 * 1024, bytesMax: 128 * 1024 }
const SMALL_LIMITS = { value: SMALL_INPUT.argBytesMax, command: SMALL_INPUT.bytesMax, advice: '' }
/** A greater length prefix is a protocol error. This is the default of `proto-max-bulk-len` in Redis. */
const LENGTH_MAX = 512 * 1024 * 1024
const ARG_OVERHEAD_BYTES = 32
/** No command has a longer name, so the rest of a name is ignored. */
const NAME_BYTES_MAX = 128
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
/**
 * Returned by `CommandReader.read` as soon as a command is known to exceed a size limit. `errorMessage` names
 * the limit, and `skip` can discard the command.
 */
export const READ_TOO_LARGE = -3

/** The part of an oversized command that has not been discarded yet. */
export interface SkipState {
  /** The arguments whose length prefix is still to come, or null before the array header. */
  argCount: number | null
  /** The rest of the current argument. */
  bytes: number
}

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
  #bytes: Buffer = Buffer.alloc(0)
  readonly #starts = new Int32Array(LARGE_ARGS_MAX)
  readonly #ends = new Int32Array(LARGE_ARGS_MAX)
  #number = 0
  #limits: RespCommand['inputLimits']
  readonly #limitsOf: (name: string) => RespCommand['inputLimits']
  /** After `READ_INCOMPLETE`, the size of the command up to the end of its incomplete argument, or else 0. */
  neededBytes = 0
  /** The name as the client sent it. */
  rawName = ''
  /** The name of the last parsed command, in upper case. */
  name = ''
  /**
   * The number of arguments in the last command, including its name. 0 for an empty command, which is
   * skipped.
   */
  tokenCount = 0
  errorMessage = ''
  /** The authenticated user. The connection sets it before handling each command. */
  principal = ANONYMOUS

  constructor(limitsOf: (name: string) => RespCommand['inputLimits'] = () => undefined) {
    this.#limitsOf = limitsOf
  }

  /**
   * Parses the command at `start`. Returns the position of the next command, or a negative `READ_`
   * constant. The reader borrows `bytes` until the next call.
   */
  read(bytes: Buffer, start: number, end: number): number {
    this.#bytes = bytes
    this.tokenCount = 0
    this.neededBytes = 0
    if (start >= end) return READ_INCOMPLETE
    return bytes[start] === STAR ? this.#readArray(start, end) : this.#readInline(start, end)
  }

  /**
   * Discards the next part of an oversized command and updates `state`. Returns the new position,
   * `READ_INCOMPLETE` or `READ_INVALID`.
   */
  skip(state: SkipState, bytes: Buffer, start: number, end: number): number {
    this.#bytes = bytes
    this.tokenCount = 0
    if (state.bytes > 0) {
      const count = Math.min(state.bytes, end - start)
      state.bytes -= count
      return start + count
    }
    const next = state.argCount === null ? this.#readNumber(start + 1, end) : this.#readArgLength(start, end)
    if (next < 0) return next
    if (state.argCount === null) state.argCount = this.#number
    else {
      state.argCount--
      state.bytes = this.#number + 2
    }
    return next
  }

  get size(): number {
    return this.#ends[this.tokenCount - 1]! - this.#starts[0]! + this.tokenCount * ARG_OVERHEAD_BYTES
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

  latin1(index: number): string {
    return readLatin1(this.#bytes, this.#starts[index + 1]!, this.#ends[index + 1]!)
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
    if (count > LENGTH_MAX) return this.#fail('invalid multibulk length')
    for (let index = 0; index < count; index++) {
      position = this.#readArgLength(position, end)
      if (position < 0) return position
      const length = this.#number
      this.#starts[index] = position
      this.#ends[index] = position + length
      position += length + 2
      if (position - start > SMALL_LIMITS.value && !this.#fits(index, length, position - start))
        return READ_TOO_LARGE
      if (position > end) {
        this.neededBytes = position - start
        return READ_INCOMPLETE
      }
      if (this.#bytes[position - 2] !== CR || this.#bytes[position - 1] !== LF)
        return this.#fail('an argument is longer than its declared length')
      if (index > 0) continue
      this.#readName()
      const argsMax = this.#limits === undefined ? SMALL_INPUT.argsMax : LARGE_ARGS_MAX
      if (count > argsMax)
        return this.#tooLarge(`too many arguments: ${count}, but the maximum is ${argsMax}`)
    }
    this.tokenCount = Math.max(0, count)
    return position
  }

  /** Checks the size of the argument at `index`, and of the command up to its end. Sets `errorMessage`. */
  #fits(index: number, argBytes: number, bytes: number): boolean {
    const { value, command, advice } = (index > 0 && this.#limits?.()) || SMALL_LIMITS
    if (argBytes > value)
      this.#tooLarge(`argument too large: ${argBytes} bytes, but the maximum is ${value}${advice}`)
    else if (bytes > command) this.#tooLarge(`command too large: the maximum is ${command} bytes${advice}`)
    return argBytes <= value && bytes <= command
  }

  /** Sets the name and its limits. Consecutive commands often have the same name, which is then reused. */
  #readName(): void {
    const start = this.#starts[0]!
    const length = Math.min(this.#ends[0]! - start, NAME_BYTES_MAX)
    let isSame = length === this.rawName.length
    for (let index = 0; isSame && index < length; index++)
      isSame = this.#bytes[start + index] === this.rawName.charCodeAt(index)
    if (isSame) return
    this.rawName = this.#bytes.latin1Slice(start, start + length)
    this.name = this.rawName.toUpperCase()
    this.#limits = this.#limitsOf(this.name)
  }

  #readArgLength(start: number, end: number): number {
    if (start >= end) return READ_INCOMPLETE
    if (this.#bytes[start] !== DOLLAR) return this.#fail("expected '$' and the length of an argument")
    const next = this.#readNumber(start + 1, end)
    return next >= 0 && (this.#number < 0 || this.#number > LENGTH_MAX)
      ? this.#fail('invalid bulk length')
      : next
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
    while (position < lineEnd && bytes[position] !== LF) position++
    if (position === lineEnd) return position === end ? READ_INCOMPLETE : this.#fail('too big inline request')
    const words = splitInline(bytes.latin1Slice(start, position + 1))
    if (words === null) return this.#fail('unbalanced quotes in request')
    if (words.length > SMALL_INPUT.argsMax) return this.#fail('too big inline request')
    if (words.length === 0) return position + 1
    this.#bytes = Buffer.from(words.join(''), 'latin1')
    for (const [index, word] of words.entries()) {
      this.#starts[index] = this.#ends[index - 1] ?? 0
      this.#ends[index] = this.#starts[index]! + word.length
    }
    this.tokenCount = words.length
    this.#readName()
    if (HTTP_TOKEN.test(this.name) || words.at(-1)!.startsWith('HTTP/'))
      return this.#fail("received an HTTP request on the Redis port; use the broker's HTTP port")
    return position + 1
  }

  #tooLarge(reason: string): number {
    this.errorMessage = reason
    return READ_TOO_LARGE
  }

  #fail(reason: string): number {
    this.errorMessage = `Protocol error: ${reason}`
    return READ_INVALID
  }
}
