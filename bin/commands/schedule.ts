import type { Command } from 'commander'
import { withHttpOption, withLockOptions } from '../broker-http.ts'
import type { Wiring } from '../wiring.ts'
import { scheduleBackfillCommand } from './schedule-backfill.ts'
import { scheduleChangeCommands } from './schedule-change.ts'
import { scheduleExplainCommand } from './schedule-explain.ts'
import { scheduleListCommands } from './schedule-list.ts'
import { schedulePreviewCommand } from './schedule-preview.ts'
import { scheduleImportCommand, scheduleSetCommand } from './schedule-set.ts'
import { scheduleWorkerCommand } from './schedule-worker.ts'

/** The `schedule` group of commands. */
export function scheduleCommands(program: Command, wiring: Wiring): void {
  const group = program.command('schedule').description('manage cron schedules')
  const command = (words: string): Command => withHttpOption(group.command(words))
  const change = (words: string): Command => withLockOptions(command(words))
  scheduleSetCommand(change('set <name> [pattern...]'), wiring)
  scheduleListCommands(command, wiring)
  scheduleBackfillCommand(change('backfill <name>'), wiring)
  scheduleChangeCommands(change, wiring)
  scheduleImportCommand(change('import <file>'), wiring)
  scheduleWorkerCommand(command('worker <name>'), wiring)
  schedulePreviewCommand(group, wiring)
  scheduleExplainCommand(group, wiring)
}
