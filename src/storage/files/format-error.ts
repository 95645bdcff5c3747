/**
 * The reason why a checkpoint, metadata or snapshot file cannot be parsed.
 * - `truncated`: the file ends too early.
 * - `bad-version`: the format version is unknown.
 * - `bad-crc`: the checksum does not match.
 * - `bad-count`: the number of entries differs from the header.
 * - `bad-line`, `bad-entry`: a line or entry is invalid.
 */
export type FormatErrorCode = 'truncated' | 'bad-version' | 'bad-crc' | 'bad-count' | 'bad-line' | 'bad-entry'

/** Thrown by a parser if a file's contents are malformed. It has no path, which the caller must add. */
export class FormatError extends Error {
  override readonly name = 'FormatError'
  readonly code: FormatErrorCode

  constructor(code: FormatErrorCode, message: string) {
    super(message)
    this.code = code
  }
}
