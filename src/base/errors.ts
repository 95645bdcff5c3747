/** Returns the message of a caught value, which may not be an Error. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Returns a caught value as an Error. */
export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

/**
 * Returns the result of a synchronous library call, such as `new URL(text)`, or null if the call throws. It
 * hides every exception, so do not wrap code that contains an `assert`.
 */
export function tryOrNull<Result>(call: () => Result): Result | null {
  try {
    return call()
  } catch {
    return null
  }
}
