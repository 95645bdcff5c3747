/** Exit code for success. docs/reference/cli.md lists all exit codes. */
export const EXIT_OK = 0
/** Exit code for an operation that failed. The cause and the fix are printed on stderr. */
export const EXIT_FAILED = 1
/** Exit code for an invalid command line. No operation was attempted. */
export const EXIT_USAGE = 2
/** Exit code for a topic, group or other resource that does not exist. */
export const EXIT_NOT_FOUND = 3
/** Exit code if no broker is reachable. */
export const EXIT_UNREACHABLE = 4

/** Kafka error codes that mean that the requested resource does not exist. */
export const NOT_FOUND_ERRORS: ReadonlySet<string> = new Set([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
  'GROUP_ID_NOT_FOUND',
  'TRANSACTIONAL_ID_NOT_FOUND',
  'RESOURCE_NOT_FOUND',
])

/**
 * An expected command failure. The CLI prints the message without a stack trace and exits with `exitCode`.
 */
export class CliError extends Error {
  override readonly name = 'CliError'
  readonly exitCode: number

  constructor(message: string, exitCode: number = EXIT_FAILED) {
    super(message)
    this.exitCode = exitCode
  }
}

/** Returns a CliError for an invalid command line, with exit code 2. */
export function usageError(message: string): CliError {
  return new CliError(message, EXIT_USAGE)
}
