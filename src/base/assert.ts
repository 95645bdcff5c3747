/**
 * A violated invariant of replicated or stored state. It always indicates a bug, never bad input or an I/O
 * failure, and it stops the process.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/**
 * Checks an invariant that must hold regardless of client input or disk behaviour.
 * @throws AssertionError if `condition` is false
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/**
 * Checks an invariant of one connection or request. Unlike `assert`, it throws an ordinary Error, so an
 * `ErrorBoundary` closes only that connection.
 */
export function precondition(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(message)
}

/** Checks at compile time that all members of a union were handled. Throws an AssertionError if reached. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`)
}

/** A rejection handler for work whose failures are reported elsewhere. Ignores all but an AssertionError. */
export function rethrowAssertion(error: unknown): void {
  if (error instanceof AssertionError) throw error
}
