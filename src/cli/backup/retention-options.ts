import type { BackupRetentionPolicy } from '../../backup/retention.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'

/** The `--keep-*` options, which select the backups that survive pruning. */
export interface RetentionOptions {
  readonly keepLast?: number
  readonly keepWithin?: number
  readonly keepHourly?: number
  readonly keepDaily?: number
  readonly keepWeekly?: number
  readonly keepMonthly?: number
  readonly dropDeletedTopics?: boolean
}

/** Adds the `--keep-*` backup retention options to a command. */
export function withRetentionOptions(command: CliCommand): CliCommand {
  return command
    .option('--keep-last <count>', 'keep this many of the newest backups', parseCount)
    .option('--keep-within <duration>', 'keep all backups newer than this, such as 2d', parseDurationMs)
    .option('--keep-hourly <count>', 'keep the last backup of each hour, for this many hours', parseCount)
    .option('--keep-daily <count>', 'keep the last backup of each day (UTC), for this many days', parseCount)
    .option('--keep-weekly <count>', 'keep the last backup of each week, for this many weeks', parseCount)
    .option('--keep-monthly <count>', 'keep the last backup of each month, for this many months', parseCount)
    .option(
      '--drop-deleted-topics',
      'do not keep the last backup of a deleted tiered topic for remote.delete.delay.ms',
    )
}

/** Returns whether any `--keep-*` option was passed. */
export function hasRetentionOptions(options: RetentionOptions): boolean {
  const { keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepMonthly } = options
  return [keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepMonthly].some(
    (value) => value !== undefined,
  )
}

/**
 * Builds a backup retention policy from the `--keep-*` options.
 * @throws CliError if no option was passed, because an empty policy would select every backup for deletion
 */
export function retentionPolicyFromOptions(options: RetentionOptions): BackupRetentionPolicy {
  if (!hasRetentionOptions(options))
    throw usageError(
      'specify which backups to keep with at least one --keep option, such as --keep-within 2d or --keep-daily 30',
    )
  return {
    last: options.keepLast ?? 0,
    withinMs: options.keepWithin ?? 0,
    hourly: options.keepHourly ?? 0,
    daily: options.keepDaily ?? 0,
    weekly: options.keepWeekly ?? 0,
    monthly: options.keepMonthly ?? 0,
    dropsDeletedTopics: options.dropDeletedTopics === true,
  }
}
