import type { Command } from 'commander'
import { nearestNames } from '../base/options.ts'
import { addAclCommands } from './access/acl-commands.ts'
import { addApiKeyCommands } from './access/api-key-commands.ts'
import { addAuditCommand } from './access/audit-command.ts'
import { addTokenCommands } from './access/delegation-token-commands.ts'
import { addRoleCommands } from './access/role-commands.ts'
import { addArchiveCommands } from './archive/archive-commands.ts'
import { addBackupCommands } from './backup/backup-commands.ts'
import { addBenchCommand } from './bench/bench-command.ts'
import { addBrokerCommands } from './cluster/broker-commands.ts'
import { addClusterCommands } from './cluster/cluster-commands.ts'
import { type CliCommand, CommandRunner } from './common/command-runner.ts'
import type { Io } from './common/io/io.ts'
import { addCompletionCommand } from './completion/completion-command.ts'
import { addConfigCommands } from './config/config-commands.ts'
import { addCounterCommands } from './counter/counter-commands.ts'
import { addDelayedCommands } from './delayed/delayed-commands.ts'
import { addDemoCommand } from './demo/demo-command.ts'
import { addDlqCommands } from './dlq/dlq-commands.ts'
import { addDoctorCommand } from './doctor/doctor-command.ts'
import { addEraseCommands } from './erase/erase-commands.ts'
import { addGroupCommands } from './group/group-commands.ts'
import { addJobCommands } from './job/job-commands.ts'
import { addQueueCommands } from './job/queue-commands.ts'
import { addLimitCommands } from './limit/limit-commands.ts'
import { addLinkCommands } from './link/link-commands.ts'
import { addLockCommands } from './lock/lock-commands.ts'
import { addLogCommands } from './log/log-commands.ts'
import { addUnsafeRecoverCommand } from './log/unsafe-recover-command.ts'
import { addOutboxCommands } from './outbox/outbox-commands.ts'
import { addPartitionCommands } from './partition/partition-commands.ts'
import { addProfileCommands } from './profile/profile-commands.ts'
import { addQuotaCommands } from './quota/quota-commands.ts'
import { addConsumeCommand } from './records/consume-command.ts'
import { addRecordsCommands } from './records/delete-command.ts'
import { addProduceCommand } from './records/produce-command.ts'
import { createRootCommand, runProgram } from './root-command.ts'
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
  'Run a broker:': [addStartCommand, (program) => addDemoCommand(program, runCli), addDoctorCommand],
  'Topics and records:': [
    addTopicCommands,
    addProduceCommand,
    addConsumeCommand,
    addGroupCommands,
    addTransactionCommands,
    addRecordsCommands,
    addEraseCommands,
  ],
  'Services:': [
    addLimitCommands,
    addCounterCommands,
    addQueueCommands,
    addJobCommands,
    addScheduleCommands,
    addDelayedCommands,
    addLockCommands,
    addWebhookCommands,
    addOutboxCommands,
    addDlqCommands,
  ],
  'Cluster operations:': [
    addClusterCommands,
    addBrokerCommands,
    addPartitionCommands,
    addConfigCommands,
    addQuotaCommands,
    addBackupCommands,
    addArchiveCommands,
    addLinkCommands,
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
  return runProgram(buildProgram(runner), runner, args)
}
