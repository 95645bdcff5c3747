import type { Command } from 'commander'
import type { KeepPolicy } from '../src/backup/retention.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { parseLength } from './lock-http.ts'
import { parseCount } from './parse.ts'

/** The options that say which backups stay. */
export interface KeepOptions {
  readonly keepLast?: number
  readonly keepWithin?: number
  readonly keepHourly?: number
  readonly keepDaily?: number
  readonly keepWeekly?: number
  readonly keepMonthly?: number
}

/** Adds them to a command. */
export function withKeepOptions(command: Command): Command {
  return command
    .option('--keep-last <count>', 'keep this many of the newest backups', parseCount)
    .option('--keep-within <duration>', 'keep all backups newer than this, such as 2d', parseLength)
    .option('--keep-hourly <count>', 'keep the last backup of each hour, for this many hours', parseCount)
    .option('--keep-daily <count>', 'keep the last backup of each day (UTC), for this many days', parseCount)
    .option('--keep-weekly <count>', 'keep the last backup of each week, for this many weeks', parseCount)
    .option('--keep-monthly <count>', 'keep the last backup of each month, for this many months', parseCount)
}

/** Whether any of them was given. */
export function hasKeepOptions(options: KeepOptions): boolean {
  const { keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepMonthly } = options
  return [keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepMonthly].some(
    (one) => one !== undefined,
  )
}

/** The policy that they say. @throws CliError where they say none: everything would be deleted */
export function keepPolicyOf(options: KeepOptions): KeepPolicy {
  if (!hasKeepOptions(options))
    throw new CliError(
      'specify which backups to keep with at least one --keep option, such as --keep-within 2d or --keep-daily 30',
      EXIT_USAGE,
    )
  return {
    last: options.keepLast ?? 0,
    withinMs: options.keepWithin ?? 0,
    hourly: options.keepHourly ?? 0,
    daily: options.keepDaily ?? 0,
    weekly: options.keepWeekly ?? 0,
    monthly: options.keepMonthly ?? 0,
  }
}
