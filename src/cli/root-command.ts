import { type Command, CommanderError, Help, Option } from 'commander'
import { VERSION } from '../base/version.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from './common/cli-error.ts'
import { CliCommand, type CommandRunner, helpWidth } from './common/command-runner.ts'
import { BOOTSTRAP_DEFAULT, type GlobalOptions, printError } from './common/connection/cli-session.ts'
import { BOOTSTRAP_ENV, COMMAND_CONFIG_ENV } from './common/connection/command-config.ts'

function isJson(program: Command): boolean {
  return program.opts<GlobalOptions>().json === true
}

const NAME_COLUMNS = 15

/**
 * Formats a help entry. Commands and arguments get a narrower first column than options, so they wrap less.
 */
function formatItem(term: string, termWidth: number, description: string, help: Help): string {
  const width = term.startsWith('-') ? termWidth : Math.max(NAME_COLUMNS, term.length)
  return Help.prototype.formatItem.call(help, term, width, description, help)
}

/** Creates the `millrace` root command with the global options and no subcommands. */
export function createRootCommand(runner: CommandRunner): CliCommand {
  const { io } = runner
  const bold = (text: string): string => `\x1b[1m${text}\x1b[22m`
  const program: CliCommand = new CliCommand(runner, 'millrace')
    .description('Millrace: a Kafka-compatible message broker and its command-line client')
    .version(VERSION, '--version', 'print the version')
    .option(
      '-b, --bootstrap <host:port>',
      `Kafka addresses of brokers, comma-separated (default: $${BOOTSTRAP_ENV}, or ${BOOTSTRAP_DEFAULT})`,
    )
    // Kafka's tools use this name.
    .addOption(new Option('--bootstrap-server <host:port>', 'alias of --bootstrap').hideHelp())
    .on('option:bootstrap-server', (value: string) => program.setOptionValue('bootstrap', value))
    .option(
      '--command-config <file>',
      `TLS and SASL settings in Kafka's client.properties format (default: $${COMMAND_CONFIG_ENV})`,
    )
    .option('-J, --json', 'print output and errors as JSON, one object per line')
    .hook('preAction', () => {
      const { commandConfig, bootstrap } = program.opts<{
        readonly commandConfig?: string
        readonly bootstrap?: string
      }>()
      if (commandConfig !== undefined) io.variables[COMMAND_CONFIG_ENV] = commandConfig
      if (bootstrap !== undefined) io.variables[BOOTSTRAP_ENV] = bootstrap
    })
    .exitOverride()
    .showHelpAfterError('(add --help for usage)')
    .configureHelp({
      showGlobalOptions: true,
      subcommandTerm: (command) => command.name(),
      // A command has one documented name. Its aliases work, but the help omits them.
      commandUsage: (command) => Help.prototype.commandUsage(command).replace(`|${command.alias()}`, ''),
      formatItem,
      ...(io.stdoutColour ? { styleTitle: bold } : {}),
    })
    .configureOutput({
      writeOut: (text) => void io.out(text),
      // With --json, `runProgram` reports usage errors itself. Do not print them twice.
      writeErr: (text) => {
        if (!isJson(program)) io.log(text.trimEnd())
      },
      getOutHelpWidth: () => helpWidth(io),
      getErrHelpWidth: () => helpWidth(io),
      getOutHasColors: () => io.stdoutColour,
      getErrHasColors: () => io.stderrColour,
    })
  return program
}

/** Runs the command that `args` selects from `program`, and returns the exit code. */
export async function runProgram(
  program: Command,
  runner: CommandRunner,
  args: readonly string[],
): Promise<number> {
  try {
    await program.parseAsync(args, { from: 'user' })
    return runner.exitCode
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    if (error.exitCode === 0) return EXIT_OK
    if (
      /unknownOption|issingArgument/.test(error.code) &&
      args.some((arg) => /^-[^-]./.test(arg)) &&
      !isJson(program)
    )
      runner.io.log("(if a name starts with '-', put it after '--', or write --option=NAME)")
    if (!isJson(program)) return EXIT_USAGE
    const message =
      error.code === 'commander.help' ? 'missing command: add --help to list the commands' : error.message
    return printError(runner.io, true, new CliError(message.replace(/^error: /, ''), EXIT_USAGE))
  }
}
