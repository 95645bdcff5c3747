import { gunzipSync } from 'node:zlib'
import { StoreError } from '../store/object-store.ts'

/** The largest manifest or pack index, stored or decompressed. Enough for about a million partitions. */
export const DOCUMENT_BYTES_MAX = 64 * 1024 * 1024
/**
 * The highest offset that a backup may contain. Leaves space below 2^53 for the offsets that a restore skips.
 */
export const BACKUP_OFFSET_MAX = 2 ** 52
export const PARTITION_INDEX_MAX = 2 ** 31 - 1
export const TOPIC_ID_PATTERN = /^[A-Za-z0-9_-]{22}$/
export const SHA256_HEX_PATTERN = /^[0-9a-f]{64}$/

/**
 * Validates the JSON of one backup repository object. Checksums do not make the JSON trustworthy, because an
 * attacker who can write to an unencrypted repository can recompute them. Every method throws StoreError
 * `corrupt`, and no message repeats the input.
 */
export class UntrustedJson {
  readonly #name: string

  /**
   * Creates a validator for the JSON of one backup repository object. `name` identifies the object in errors.
   */
  constructor(name: string) {
    this.#name = name
  }

  invalid(field: string, cause?: unknown): StoreError {
    return new StoreError('corrupt', `${this.#name} is corrupt: invalid ${field}`, { cause })
  }

  /** Decompresses and parses a gzipped document. */
  parse(bytes: Buffer): unknown {
    try {
      return JSON.parse(gunzipSync(bytes, { maxOutputLength: DOCUMENT_BYTES_MAX }).toString())
    } catch (error) {
      throw this.invalid(`content (expected gzipped JSON of at most ${DOCUMENT_BYTES_MAX} bytes)`, error)
    }
  }

  object(value: unknown, field: string): Readonly<Record<string, unknown>> {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw this.invalid(field)
    return value as Record<string, unknown>
  }

  array(value: unknown, field: string): readonly unknown[] {
    if (!Array.isArray(value)) throw this.invalid(field)
    return value
  }

  integer(value: unknown, field: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
    if (typeof value !== 'number' || !Number.isInteger(value) || value < min || value > max)
      throw this.invalid(field)
    return value
  }

  string(value: unknown, field: string, pattern: RegExp): string {
    if (typeof value !== 'string' || !pattern.test(value)) throw this.invalid(field)
    return value
  }
}
