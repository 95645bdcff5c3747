/** Binary data as a latin1 string, with one character per byte. All keys, values and arguments have this form. */
export type ByteString = string

/** Decodes bytes as UTF-8, which is how ACLs name keys and channels. */
export function textOf(bytes: ByteString): string {
  return /[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes
}

/** A Redis error reply. The first word is the error code, such as `WRONGTYPE`. */
export interface ErrorReply {
  readonly error: ByteString
}

/**
 * The result of a keyspace command, before it is encoded as RESP2 or RESP3 or passed to a script. A string is
 * a bulk string, and a number or bigint is an integer.
 */
export type Reply =
  | ByteString
  | number
  | bigint
  | null
  | readonly Reply[]
  | ErrorReply
  | { readonly status: ByteString }
  /** A formatted floating-point number. A bulk string in RESP2. */
  | { readonly double: ByteString }
  /** Alternating keys and values. A map in RESP3, and a flat array in RESP2. */
  | { readonly map: readonly Reply[] }
  /** Alternating members and scores. An array of pairs in RESP3, and a flat array in RESP2. */
  | { readonly pairs: readonly Reply[] }
  /** `*-1` in RESP2, and null in RESP3. */
  | { readonly isNullArray: true }

export const OK: Reply = { status: 'OK' }
export const NULL_ARRAY: Reply = { isNullArray: true }

export function isErrorReply(reply: unknown): reply is ErrorReply {
  return typeof reply === 'object' && reply !== null && 'error' in reply
}

/**
 * Thrown if a request exceeds a limit on memory, size or work. The whole command, transaction or script is
 * rolled back, and `message` is its error reply. A script cannot catch it.
 */
export class LimitError extends Error {
  override readonly name = 'LimitError'
  /** The label in `millrace_keyspace_rollbacks_total`. */
  readonly limit: 'work' | 'size' | 'memory' | 'lua' | 'acl'

  constructor(message: ByteString, limit: LimitError['limit'] = 'size') {
    super(message)
    this.limit = limit
  }
}
