import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { defineScheduleBackfillCommand } from './backfill-command.ts'
import { addScheduleChangeCommands } from './change-commands.ts'
import { addScheduleExplainCommand } from './explain-dst-command.ts'
import { addScheduleListCommands } from './list-commands.ts'
import { addSchedulePreviewCommand } from './preview-command.ts'
import { defineScheduleImportCommand, defineScheduleSetCommand } from './set-import-commands.ts'
import { defineScheduleWorkerCommand } from './worker-command.ts'

/** Registers the `schedule` command and its subcommands. */
export function addScheduleCommands(program: CliCommand): void {
  const group = program.command('schedule').description('manage cron schedules')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): CliCommand => withLockOptions(command(usage))
  defineScheduleSetCommand(fencedCommand('set <name> [pattern...]'))
  addScheduleListCommands(command)
  defineScheduleBackfillCommand(fencedCommand('backfill <name>'))
  addScheduleChangeCommands(fencedCommand)
  defineScheduleImportCommand(fencedCommand('import <file>'))
  defineScheduleWorkerCommand(command('worker <name>'))
  addSchedulePreviewCommand(group)
  addScheduleExplainCommand(group)
}
