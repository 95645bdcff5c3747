import type { RecordCursor } from '../../protocol/record-cursor.ts'

/**
 * The header that names the distributed lock held by the producer. `fence.token` carries the lock's fencing
 * token.
 */
const LOCK_HEADER = Buffer.from('fence.lock')
const TOKEN_HEADER = Buffer.from('fence.token')
const LOCK_NAME_BYTES_MAX = 200
/** A JavaScript number represents any integer with this many digits exactly. */
const TOKEN_DIGITS_MAX = 15

/**
 * Why a record's fencing headers are unusable: both are absent (`missing`), or one is absent or invalid
 * (`malformed`).
 */
type FenceHeaderErrorKind = 'missing' | 'malformed'

/**
 * Parses the lock name and fencing token from record headers. Caches the last lock name, which most records
 * share.
 */
export class FenceHeaders {
  lock = ''
  token = 0
  #lockBytes = Buffer.alloc(0)

  /**
   * Sets `lock` and `token` from the cursor's current record. Returns null on success, otherwise the error.
   */
  read(record: RecordCursor): FenceHeaderErrorKind | null {
    let hasLock: boolean | null = null
    let token: number | null = null
    while (record.nextHeader())
      if (headerNameEquals(record, LOCK_HEADER)) hasLock = this.#readLock(record)
      else if (headerNameEquals(record, TOKEN_HEADER)) token = parseToken(record)
    if (hasLock === null && token === null) return 'missing'
    if (hasLock !== true || token === null || token < 1) return 'malformed'
    this.token = token
    return null
  }

  #readLock({ bytes, headerValuePosition: start, headerValueLength: length }: RecordCursor): boolean {
    if (length < 1 || length > LOCK_NAME_BYTES_MAX) return false
    const end = start + length
    const isCached =
      length === this.#lockBytes.length && bytes.compare(this.#lockBytes, 0, length, start, end) === 0
    if (isCached) return true
    this.#lockBytes = Buffer.from(bytes.subarray(start, end))
    this.lock = this.#lockBytes.toString()
    return true
  }
}

function headerNameEquals(
  { bytes, headerKeyPosition: start, headerKeyLength: length }: RecordCursor,
  name: Buffer,
): boolean {
  return length === name.length && bytes.compare(name, 0, length, start, start + length) === 0
}

/** Parses the current header's value as a decimal fencing token. Returns 0 if the value is invalid. */
function parseToken({ bytes, headerValuePosition: start, headerValueLength: length }: RecordCursor): number {
  if (length < 1 || length > TOKEN_DIGITS_MAX) return 0
  let token = 0
  for (let position = start; position < start + length; position++) {
    const digit = bytes[position]! - 0x30
    if (digit < 0 || digit > 9) return 0
    token = token * 10 + digit
  }
  return token
}
