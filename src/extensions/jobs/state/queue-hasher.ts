import { type HashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { DeduplicationHash } from './job-row.ts'

/** Matches a status code, which it captures, or a number or hexadecimal ID. The lookbehind keeps the search linear. */
const NUMBER_OR_ID = /((?:status|code|http)\W{1,3}\d{3}\b)|(?<![\da-f-])[a-f-]*\d[\da-f-]*/gi
const HASHED_MESSAGE_LENGTH = 200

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

  /** Returns 32 bits, which are equal for errors of one type whose messages differ only in numbers and IDs. */
  errorMessage(type = '', message = ''): number {
    // The second cut comes last, so that the length of an ID does not move it.
    const text = message.slice(0, 2 * HASHED_MESSAGE_LENGTH).replace(NUMBER_OR_ID, '$1')
    return this.#word(`${type}\0${text.slice(0, HASHED_MESSAGE_LENGTH)}`, 0) >>> 0
  }

  #word(text: string, index: number): number {
    return keyHash(text, this.#secrets[index]!)
  }
}
