/** The exit codes of the process; docs/reference/cli.md lists them. */
export const EXIT_OK = 0
/** Exit code of what was tried and failed; stderr says why and what to do. */
export const EXIT_FAILED = 1
/** Exit code of a command line that was wrong; nothing was tried. */
export const EXIT_USAGE = 2
/** Exit code of a name that does not exist. */
export const EXIT_NOT_FOUND = 3
/** Exit code where no broker could be reached. */
export const EXIT_UNREACHABLE = 4

/** A failure whose message is all that the user needs. */
export class CliError extends Error {
  override readonly name = 'CliError'
  readonly exitCode: number

  constructor(message: string, exitCode: number = EXIT_FAILED) {
    super(message)
    this.exitCode = exitCode
  }
}
