import type { Command } from 'commander'
import {
  type CliSession,
  type GlobalOptions,
  withErrorReporting,
  withSession,
} from './connection/cli-session.ts'
import type { Io } from './io/io.ts'

const HELP_WIDTH_MAX = 100

/** Returns the column at which help text wraps: the terminal width, but at most 100. */
export function helpWidth({ columns }: Io): number {
  return Math.min(columns ?? HELP_WIDTH_MAX, HELP_WIDTH_MAX)
}

/**
 * Runs the actions of commander commands and stores the resulting exit code. Also adds details and examples
 * to help texts.
 */
export class CommandRunner {
  readonly io: Io
  /** The exit code of the process; set by the command that ran. */
  exitCode = 0

  constructor(io: Io) {
    this.io = io
  }

  /** Runs a command's action with a Kafka connection to the cluster, and stores its exit code. */
  async runClient(command: Command, action: (session: CliSession) => Promise<number>): Promise<void> {
    this.exitCode = await withSession(this.io, command.optsWithGlobals<GlobalOptions>(), action)
  }

  /**
   * Runs a command's action without opening a Kafka connection, and stores its exit code. Used by offline and
   * HTTP commands.
   */
  async runLocal(command: Command, action: (io: Io, json: boolean) => Promise<number>): Promise<void> {
    const json = command.optsWithGlobals<GlobalOptions>().json === true
    this.exitCode = await withErrorReporting(this.io, json, () => action(this.io, json))
  }

  /**
   * Adds paragraphs below the options in a command's help. Call it before `addExamples`. Paragraphs are
   * wrapped to the terminal width, except those that start with a space, such as tables.
   */
  addDetails(command: Command, ...paragraphs: readonly string[]): void {
    command.addHelpText('after', () => {
      const help = command.createHelp()
      const width = helpWidth(this.io)
      return paragraphs
        .map((text) => `\n${text.startsWith(' ') ? text : help.boxWrap(text, width)}`)
        .join('\n')
    })
  }

  /** Appends example command lines to a command's help. */
  addExamples(command: Command, ...lines: readonly string[]): void {
    const title = lines.length === 1 ? 'Example:' : 'Examples:'
    command.addHelpText('after', `\n${title}\n${lines.map((line) => `  $ ${line}`).join('\n')}`)
  }
}
