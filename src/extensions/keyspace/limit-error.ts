import type { ByteString } from '../../endpoint/resp-reply.ts'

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

/** Receives the work of a request in units of about 1 µs, and throws `LimitError` to stop the request. */
export interface WorkMeter {
  spend(work: number): void
}
