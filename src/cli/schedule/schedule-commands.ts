import type { Command } from 'commander'
import type { CommandRunner } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/broker-http-client.ts'
import { defineScheduleBackfillCommand } from './backfill-command.ts'
import { addScheduleChangeCommands } from './change-commands.ts'
import { addScheduleExplainCommand } from './explain-dst-command.ts'
import { addScheduleListCommands } from './list-commands.ts'
import { addSchedulePreviewCommand } from './preview-command.ts'
import { defineScheduleImportCommand, defineScheduleSetCommand } from './set-import-commands.ts'
import { defineScheduleWorkerCommand } from './worker-command.ts'

/** Registers the `schedule` command and its subcommands. */
export function addScheduleCommands(program: Command, runner: CommandRunner): void {
  const group = program.command('schedule').description('manage cron schedules')
  const command = (usage: string): Command => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): Command => withLockOptions(command(usage))
  defineScheduleSetCommand(fencedCommand('set <name> [pattern...]'), runner)
  addScheduleListCommands(command, runner)
  defineScheduleBackfillCommand(fencedCommand('backfill <name>'), runner)
  addScheduleChangeCommands(fencedCommand, runner)
  defineScheduleImportCommand(fencedCommand('import <file>'), runner)
  defineScheduleWorkerCommand(command('worker <name>'), runner)
  addSchedulePreviewCommand(group, runner)
  addScheduleExplainCommand(group, runner)
}
