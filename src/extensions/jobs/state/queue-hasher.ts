import { type HashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { DeduplicationHash } from './job-row.ts'

const CODE_WORDS = 'status|code|http|error|errno|exit|signal|state|reason|with|returned|responded|replied'
/** The numbers that name the cause of an error. If in doubt, a number is one, so that a retry selects too few jobs. */
const ERROR_CODES = [
  // exit code 137, SQLSTATE[40P01], responded with 302
  String.raw`(?:${CODE_WORDS.replace(/[a-z]/g, (letter) => `[${letter}${letter.toUpperCase()}]`)})\W{1,3}\d[\dA-Z.]{0,5}(?![\w:-])`,
  // The failures of HTTP and SMTP: 503, 550-5.1.1
  String.raw`(?<![\w./#-])[45]\d\d(?:[ -][45]\.\d\.\d+|(?![\w-]|\.\d| ?ms))`,
  // ORA-00060, E11000
  String.raw`(?<![\w-])[A-Z]{1,5}-?\d{3,5}(?![\w-])`,
  // 1213 Deadlock, (1062, 'Duplicate entry')
  String.raw`(?:^|[([])\d{2,5}(?![\w.-])`,
]
/** Matches an error code, which it captures, or a number or hexadecimal ID. The lookbehind keeps the search linear. */
const NUMBER_OR_ID = new RegExp(
  String.raw`(${ERROR_CODES.join('|')})|(?<![\da-fA-F-])[a-fA-F-]*\d[\da-fA-F-]*`,
  'g',
)
/** The rest of a message is hashed as it is, which bounds the time for a batch of reports. */
const NORMALIZED_MESSAGE_LENGTH = 1_000

/**
 * Hashes the strings that a queue's fixed-size rows refer to. A client cannot construct a collision, because
 * the queue's key is secret.
 */
export class QueueHasher {
  readonly #secrets: readonly HashSecret[]

  /** `hashKey` is 24 random bytes in base64url. */
  constructor(hashKey: string) {
    const key = Buffer.alloc(24, hashKey, 'base64url')
    this.#secrets = [0, 8, 16].map((at) => ({ low: key.readInt32BE(at), high: key.readInt32BE(at + 4) }))
  }

  /** Returns 96 bits, which rule out an accidental collision. */
  deduplicationId(id: string): DeduplicationHash {
    return [this.#word(id, 0) || 1, this.#word(id, 1), this.#word(id, 2)]
  }

  /** Returns 40 bits, or 0 for no group. Two groups with the same hash share their limits. */
  group(name: string | undefined): number {
    return name === undefined ? 0 : (this.#word(name, 0) >>> 0) * 256 + (this.#word(name, 1) & 0xff) || 1
  }

  /** Returns 32 bits that are never 0. */
  errorType(type = ''): number {
    return this.#word(type, 0) || 1
  }

  /** Returns 32 bits, which are equal for errors of one type whose messages differ only in IDs and quantities. */
  errorMessage(type = '', message = ''): number {
    const start = message.slice(0, NORMALIZED_MESSAGE_LENGTH).replace(NUMBER_OR_ID, '$1')
    return this.#word(`${type}\0${start}${message.slice(NORMALIZED_MESSAGE_LENGTH)}`, 0) >>> 0
  }

  #word(text: string, index: number): number {
    return keyHash(text, this.#secrets[index]!)
  }
}
