import { Command, Option } from 'commander'
import { keepProcessAlive } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { CliError, EXIT_OK, usageError } from './cli-error.ts'
import type { CommandContext, HttpContext } from './command-context.ts'
import { type CliSession, type GlobalOptions, printError, withSession } from './connection/cli-session.ts'
import type { Io } from './io/io.ts'
import { Output } from './io/output.ts'
import { SECRET_PRINTING_COMMANDS } from './io/private-output.ts'

const HELP_WIDTH_MAX = 100
/** The options and optional arguments that narrow what a command applies to. */
const FILTER_OPTION =
  /^--(prefix|tenant|search|id|message|error-fingerprint|event-type|state|topic|group|user|owner|text)$/
const FILTER_ARGUMENT = /^(name|id|schedule|queue|topic|group|namespace|user)s?$/

/** Returns the column at which help text wraps: the terminal width, but at most 100. */
export function helpWidth({ columns }: Io): number {
  return Math.min(columns ?? HELP_WIDTH_MAX, HELP_WIDTH_MAX)
}

/**
 * The implementation of a command. `Args` are its positional arguments, followed by its options. Resolves to
 * the exit code, or to nothing on success.
 */
type Action<Context, Args extends unknown[] = []> = (context: Context, ...args: Args) => Promise<ActionResult>

// biome-ignore lint/suspicious/noConfusingVoidType: `undefined` would reject `Promise<void>` functions
type ActionResult = number | void

function restrictOutput(io: Io): void {
  try {
    io.restrictOutput()
  } catch (error) {
    throw new CliError(
      `cannot make the output file private (${messageOf(error)}): the command prints a secret, so redirect it to a file that you own, or to a pipe`,
    )
  }
}

/** Runs a command's action and stores the resulting exit code. */
export class CommandRunner {
  readonly io: Io
  /** The exit code of the process; set by the command that ran. */
  exitCode = 0

  constructor(io: Io) {
    this.io = io
  }

  /** Runs `action`. A CliError or ClientError is printed in one line and converted to an exit code. */
  async run(json: boolean, action: Action<CommandContext>): Promise<void> {
    const { io } = this
    // Keep the process alive during retry backoffs, because the environment's timers do not.
    const cleanups = [keepProcessAlive()]
    const interruptSignal = (): AbortSignal => {
      const controller = new AbortController()
      cleanups.push(io.onInterrupt(() => controller.abort()))
      return controller.signal
    }
    try {
      const zones = io.variables['MILLRACE_TIME_ZONE_DATA_DIR']
      if (zones) await useZoneDirectory(zones)
      this.exitCode = (await action({ io, json, output: new Output(io, json), interruptSignal })) ?? EXIT_OK
    } catch (error) {
      this.exitCode = printError(io, json, error)
    } finally {
      for (const cleanup of cleanups) cleanup()
    }
  }
}

async function useZoneDirectory(directory: string): Promise<void> {
  const { useTimeZoneDirectory } = await import('../../base/time-zone-directory.ts')
  try {
    useTimeZoneDirectory(directory)
  } catch (error) {
    throw usageError(messageOf(error).replace('time.zone.data.dir', 'MILLRACE_TIME_ZONE_DATA_DIR'))
  }
}

/** A commander command with methods for the CLI's three kinds of action and its extra help sections. */
export class CliCommand extends Command {
  readonly #runner: CommandRunner

  constructor(runner: CommandRunner, name?: string) {
    super(name)
    this.#runner = runner
  }

  override createCommand(name?: string): CliCommand {
    return new CliCommand(this.#runner, name)
  }

  /** Adds an option whose value must be one of `choices`. */
  choiceOption(flags: string, description: string, choices: readonly string[], defaultValue?: string): this {
    return this.addOption(new Option(flags, description).choices(choices).default(defaultValue))
  }

  /** Sets an action that needs no broker, or that opens its own connections. */
  localAction<Args extends unknown[]>(action: Action<CommandContext, Args>): this {
    return this.action(() => {
      const args = [...this.processedArgs, this.opts()] as Args
      const { json = false } = this.optsWithGlobals<GlobalOptions>()
      return this.#runner.run(json, (context) => {
        this.#rejectEmptyFilters()
        if (SECRET_PRINTING_COMMANDS.includes(`${this.parent?.name()} ${this.name()}`))
          restrictOutput(context.io)
        return action(context, ...args)
      })
    })
  }

  /** An unset shell variable must not widen a command to everything. The prefix of a link is no filter. */
  #rejectEmptyFilters(): void {
    const isEmpty = (value: unknown) => [value].flat().includes('')
    const option = this.options.find(
      (one) =>
        FILTER_OPTION.test(one.long ?? '') &&
        this.getOptionValueSource(one.attributeName()) === 'cli' &&
        isEmpty(this.getOptionValue(one.attributeName())) &&
        !(one.long === '--prefix' && this.parent?.name() === 'link'),
    )
    const argument = this.registeredArguments.find(
      (one, index) => !one.required && FILTER_ARGUMENT.test(one.name()) && this.args[index] === '',
    )
    const name = option?.long ?? argument?.name()
    if (name !== undefined) throw usageError(`${name} is empty: pass a value, or omit it`)
  }

  /** Sets an action that runs with a Kafka connection to the cluster. */
  kafkaAction<Args extends unknown[]>(action: Action<CliSession, Args>): this {
    return this.localAction((context, ...args: Args) =>
      withSession(context, (session) => action(session, ...args)),
    )
  }

  /** Sets an action that calls the HTTP API. The client applies `--http`, `--lock` and `--token`. */
  httpAction<Args extends unknown[]>(action: Action<HttpContext, Args>): this {
    return this.localAction(async (context, ...args: Args) => {
      const { BrokerHttpClient } = await import('./http/broker-http-client.ts')
      return action({ ...context, http: new BrokerHttpClient(context.io, this.opts(), true) }, ...args)
    })
  }

  /**
   * Adds paragraphs below the options in the help. Call it before `examples`. Paragraphs are wrapped to the
   * terminal width, except those that start with a space, such as tables.
   */
  details(...paragraphs: readonly string[]): this {
    const wrap = (text: string): string =>
      text.startsWith(' ') ? text : this.createHelp().boxWrap(text, helpWidth(this.#runner.io))
    return this.addHelpText('after', () => paragraphs.map((text) => `\n${wrap(text)}`).join('\n'))
  }

  /** Appends example command lines to the help. */
  examples(...lines: readonly string[]): this {
    const title = lines.length === 1 ? 'Example:' : 'Examples:'
    return this.addHelpText('after', `\n${title}\n${lines.map((line) => `  $ ${line}`).join('\n')}`)
  }
}
