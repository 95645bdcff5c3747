import { Command, CommanderError, Help, Option } from 'commander'
import { nearestNames } from '../src/base/options.ts'
import { BOOTSTRAP, COMMAND_CONFIG } from './command-config.ts'
import { aclCommands } from './commands/acl.ts'
import { apiKeyCommands } from './commands/apikey.ts'
import { auditCommand } from './commands/audit.ts'
import { backupCommands } from './commands/backup.ts'
import { benchCommand } from './commands/bench.ts'
import { brokerCommands } from './commands/broker.ts'
import { clusterCommands } from './commands/cluster.ts'
import { completionCommand } from './commands/completion.ts'
import { configCommands } from './commands/config.ts'
import { consumeCommand } from './commands/consume.ts'
import { counterCommands } from './commands/counter.ts'
import { delayedCommands } from './commands/delayed.ts'
import { dlqCommands } from './commands/dlq.ts'
import { doctorCommand } from './commands/doctor.ts'
import { groupCommands } from './commands/group.ts'
import { limitCommands } from './commands/limit.ts'
import { lockCommands } from './commands/lock.ts'
import { logCommands } from './commands/log.ts'
import { partitionCommands } from './commands/partition.ts'
import { produceCommand } from './commands/produce.ts'
import { profileCommands } from './commands/profile.ts'
import { quotaCommands } from './commands/quota.ts'
import { recordsCommands } from './commands/records.ts'
import { roleCommands } from './commands/role.ts'
import { scheduleCommands } from './commands/schedule.ts'
import { securityCommands } from './commands/security.ts'
import { startCommand } from './commands/start.ts'
import { tokenCommands } from './commands/token.ts'
import { topicCommands } from './commands/topic.ts'
import { transactionCommands } from './commands/transaction.ts'
import { unsafeRecoverCommand } from './commands/unsafe-recover.ts'
import { userCommands } from './commands/user.ts'
import { webhookCommands } from './commands/webhook.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from './exit-code.ts'
import type { Io } from './io.ts'
import { BOOTSTRAP_DEFAULT, report, type SessionOptions } from './session.ts'
import { VERSION } from './version.ts'
import { helpWidth, Wiring } from './wiring.ts'

type AddCommands = (program: Command, wiring: Wiring) => void

/** The top-level commands, under their headings in `millrace --help`. */
const COMMAND_GROUPS: Readonly<Record<string, readonly AddCommands[]>> = {
  'Run a broker:': [startCommand, doctorCommand],
  'Topics and records:': [
    topicCommands,
    produceCommand,
    consumeCommand,
    groupCommands,
    transactionCommands,
    recordsCommands,
  ],
  'Services:': [
    limitCommands,
    counterCommands,
    scheduleCommands,
    delayedCommands,
    lockCommands,
    webhookCommands,
    dlqCommands,
  ],
  'Cluster operations:': [
    clusterCommands,
    brokerCommands,
    partitionCommands,
    configCommands,
    quotaCommands,
    backupCommands,
  ],
  'Security:': [
    securityCommands,
    userCommands,
    aclCommands,
    roleCommands,
    apiKeyCommands,
    tokenCommands,
    auditCommand,
  ],
  'Diagnostics and recovery:': [benchCommand, profileCommands, logCommands, unsafeRecoverCommand],
  'Other:': [completionCommand, helpCommand],
}

/** The whole command line. Its commands leave their exit code in `wiring`. */
export function buildProgram(wiring: Wiring): Command {
  const program = rootCommand(wiring.io)
  for (const [heading, group] of Object.entries(COMMAND_GROUPS)) {
    program.commandsGroup(heading)
    for (const addCommands of group) addCommands(program, wiring)
  }
  wiring.details(
    program,
    "Run 'millrace help COMMAND' for the options and examples of a command.",
    'Exit codes: 0 success, 1 failure, 2 usage error, 3 not found, 4 unreachable.',
  )
  wiring.example(
    program,
    'millrace start --data ./millrace-data',
    'echo hello | millrace produce greetings',
    'millrace consume greetings --exit-at-end',
  )
  return program
}

function isJson(program: Command): boolean {
  return program.opts<SessionOptions>().json === true
}

const NAME_COLUMNS = 15

/** Formats a help entry. Commands and arguments get a narrower first column than options, so they wrap less. */
function formatItem(term: string, termWidth: number, description: string, help: Help): string {
  const width = term.startsWith('-') ? termWidth : Math.max(NAME_COLUMNS, term.length)
  return Help.prototype.formatItem.call(help, term, width, description, help)
}

/** The command without its sub-commands. */
function rootCommand(io: Io): Command {
  const bold = (text: string): string => `\x1b[1m${text}\x1b[22m`
  const program: Command = new Command('millrace')
    .description('Millrace: a Kafka-compatible message broker and its command-line client')
    .version(VERSION, '--version', 'print the version')
    .option(
      '-b, --bootstrap <host:port>',
      `Kafka addresses of brokers, comma-separated (default: $${BOOTSTRAP}, or ${BOOTSTRAP_DEFAULT})`,
    )
    // Kafka's tools use this name.
    .addOption(new Option('--bootstrap-server <host:port>', 'alias of --bootstrap').hideHelp())
    .on('option:bootstrap-server', (value: string) => program.setOptionValue('bootstrap', value))
    .option(
      '--command-config <file>',
      `TLS and SASL settings in Kafka's client.properties format (default: $${COMMAND_CONFIG})`,
    )
    .option('-J, --json', 'print output and errors as JSON, one object per line')
    .hook('preAction', () => {
      const { commandConfig, bootstrap } = program.opts<{
        readonly commandConfig?: string
        readonly bootstrap?: string
      }>()
      if (commandConfig !== undefined) io.variables[COMMAND_CONFIG] = commandConfig
      if (bootstrap !== undefined) io.variables[BOOTSTRAP] = bootstrap
    })
    .exitOverride()
    .showHelpAfterError('(add --help for usage)')
    .configureHelp({
      showGlobalOptions: true,
      subcommandTerm: (command) => command.name(),
      formatItem,
      ...(io.colourOut ? { styleTitle: bold } : {}),
    })
    .configureOutput({
      writeOut: (text) => void io.out(text),
      // What is wrong with the line is told once, by `run`.
      writeErr: (text) => {
        if (!isJson(program)) io.note(text.trimEnd())
      },
      getOutHelpWidth: () => helpWidth(io),
      getErrHelpWidth: () => helpWidth(io),
      getOutHasColors: () => io.colourOut,
      getErrHasColors: () => io.colourNote,
    })
  return program
}

/** `help topic create`: commander's own knows one word only. */
function helpCommand(program: Command): void {
  program
    .helpCommand(false)
    .command('help [command...]')
    .description('show help for a command')
    .helpOption(false)
    .action((words: string[]) => {
      let found = program
      for (const word of words) {
        const next = found.commands.find((one) => one.name() === word || one.aliases().includes(word))
        if (next === undefined) {
          const path = [...pathOf(found), word].join(' ')
          const near = nearestNames(
            word,
            found.commands.flatMap((one) => [one.name(), ...one.aliases()]),
            1,
          )
          program.error(
            `error: unknown command '${path}'${near.length === 0 ? '' : `\n(Did you mean ${near[0]}?)`}`,
          )
        } else found = next
      }
      found.outputHelp()
    })
}

function pathOf(command: Command): string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()]
}

/** Runs a command line (without the program's own name). Resolves to the exit code. */
export async function run(words: readonly string[], io: Io): Promise<number> {
  const wiring = new Wiring(io)
  const program = buildProgram(wiring)
  try {
    await program.parseAsync(words, { from: 'user' })
    return wiring.exitCode
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    if (error.exitCode === 0) return EXIT_OK
    if (!isJson(program)) return EXIT_USAGE
    const message =
      error.code === 'commander.help' ? 'missing command: add --help to list the commands' : error.message
    return report(io, true, new CliError(message.replace(/^error: /, ''), EXIT_USAGE))
  }
}
