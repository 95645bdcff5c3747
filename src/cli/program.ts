import { type Command, CommanderError, Help, Option } from 'commander'
import { nearestNames } from '../base/options.ts'
import { VERSION } from '../base/version.ts'
import { addAclCommands } from './access/acl-commands.ts'
import { addApiKeyCommands } from './access/api-key-commands.ts'
import { addAuditCommand } from './access/audit-command.ts'
import { addTokenCommands } from './access/delegation-token-commands.ts'
import { addRoleCommands } from './access/role-commands.ts'
import { addBackupCommands } from './backup/backup-commands.ts'
import { addBenchCommand } from './bench/bench-command.ts'
import { addBrokerCommands } from './cluster/broker-commands.ts'
import { addClusterCommands } from './cluster/cluster-commands.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from './common/cli-error.ts'
import { CliCommand, CommandRunner, helpWidth } from './common/command-runner.ts'
import { BOOTSTRAP_DEFAULT, type GlobalOptions, printError } from './common/connection/cli-session.ts'
import { BOOTSTRAP_ENV, COMMAND_CONFIG_ENV } from './common/connection/command-config.ts'
import type { Io } from './common/io/io.ts'
import { addCompletionCommand } from './completion/completion-command.ts'
import { addConfigCommands } from './config/config-commands.ts'
import { addCounterCommands } from './counter/counter-commands.ts'
import { addDelayedCommands } from './delayed/delayed-commands.ts'
import { addDlqCommands } from './dlq/dlq-commands.ts'
import { addDoctorCommand } from './doctor/doctor-command.ts'
import { addGroupCommands } from './group/group-commands.ts'
import { addLimitCommands } from './limit/limit-commands.ts'
import { addLockCommands } from './lock/lock-commands.ts'
import { addLogCommands } from './log/log-commands.ts'
import { addUnsafeRecoverCommand } from './log/unsafe-recover-command.ts'
import { addPartitionCommands } from './partition/partition-commands.ts'
import { addProfileCommands } from './profile/profile-commands.ts'
import { addQuotaCommands } from './quota/quota-commands.ts'
import { addConsumeCommand } from './records/consume-command.ts'
import { addRecordsCommands } from './records/delete-command.ts'
import { addProduceCommand } from './records/produce-command.ts'
import { addScheduleCommands } from './schedule/schedule-commands.ts'
import { addSecurityCommands } from './security/security-commands.ts'
import { addUserCommands } from './security/user-commands.ts'
import { addStartCommand } from './start/start-command.ts'
import { addTopicCommands } from './topic/topic-commands.ts'
import { addTransactionCommands } from './transaction/transaction-commands.ts'
import { addWebhookCommands } from './webhook/webhook-commands.ts'

type AddCommands = (program: CliCommand) => void

/** The top-level commands, under their headings in `millrace --help`. */
const COMMAND_GROUPS: Readonly<Record<string, readonly AddCommands[]>> = {
  'Run a broker:': [addStartCommand, addDoctorCommand],
  'Topics and records:': [
    addTopicCommands,
    addProduceCommand,
    addConsumeCommand,
    addGroupCommands,
    addTransactionCommands,
    addRecordsCommands,
  ],
  'Services:': [
    addLimitCommands,
    addCounterCommands,
    addScheduleCommands,
    addDelayedCommands,
    addLockCommands,
    addWebhookCommands,
    addDlqCommands,
  ],
  'Cluster operations:': [
    addClusterCommands,
    addBrokerCommands,
    addPartitionCommands,
    addConfigCommands,
    addQuotaCommands,
    addBackupCommands,
  ],
  'Security:': [
    addSecurityCommands,
    addUserCommands,
    addAclCommands,
    addRoleCommands,
    addApiKeyCommands,
    addTokenCommands,
    addAuditCommand,
  ],
  'Diagnostics and recovery:': [addBenchCommand, addProfileCommands, addLogCommands, addUnsafeRecoverCommand],
  'Other:': [addCompletionCommand, addHelpCommand],
}

/** Builds the `millrace` command tree. The executed command stores its exit code in `runner`. */
export function buildProgram(runner: CommandRunner): Command {
  const program = createRootCommand(runner)
  for (const [heading, group] of Object.entries(COMMAND_GROUPS)) {
    program.commandsGroup(heading)
    for (const addCommands of group) addCommands(program)
  }
  program.details(
    "Run 'millrace help COMMAND' for the options and examples of a command.",
    'Exit codes: 0 success, 1 failure, 2 usage error, 3 not found, 4 unreachable.',
  )
  program.examples(
    'millrace start --data ./millrace-data',
    'echo hello | millrace produce greetings',
    'millrace consume greetings --exit-at-end',
  )
  return program
}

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
function createRootCommand(runner: CommandRunner): CliCommand {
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
      formatItem,
      ...(io.stdoutColour ? { styleTitle: bold } : {}),
    })
    .configureOutput({
      writeOut: (text) => void io.out(text),
      // With --json, `runCli` reports usage errors itself. Do not print them twice.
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

/**
 * Registers a `help` command that accepts nested commands, such as `help topic create`. Commander's built-in
 * help accepts only one word.
 */
function addHelpCommand(program: Command): void {
  program
    .helpCommand(false)
    .command('help [command...]')
    .description('show help for a command')
    .helpOption(false)
    .action((args: string[]) => {
      let command = program
      for (const arg of args) {
        const next = command.commands.find((child) => child.name() === arg || child.aliases().includes(arg))
        if (next === undefined) {
          const path = [...commandPath(command), arg].join(' ')
          const suggestions = nearestNames(
            arg,
            command.commands.flatMap((child) => [child.name(), ...child.aliases()]),
            1,
          )
          program.error(
            `error: unknown command '${path}'${suggestions.length === 0 ? '' : `\n(Did you mean ${suggestions[0]}?)`}`,
          )
        } else command = next
      }
      command.outputHelp()
    })
}

function commandPath(command: Command): string[] {
  return command.parent === null ? [] : [...commandPath(command.parent), command.name()]
}

/** Runs the CLI and returns the exit code. `args` excludes the program name. */
export async function runCli(args: readonly string[], io: Io): Promise<number> {
  const runner = new CommandRunner(io)
  const program = buildProgram(runner)
  try {
    await program.parseAsync(args, { from: 'user' })
    return runner.exitCode
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    if (error.exitCode === 0) return EXIT_OK
    if (!isJson(program)) return EXIT_USAGE
    const message =
      error.code === 'commander.help' ? 'missing command: add --help to list the commands' : error.message
    return printError(io, true, new CliError(message.replace(/^error: /, ''), EXIT_USAGE))
  }
}
