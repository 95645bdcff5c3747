import type { Job } from '../../../sdk/javascript/src/generated/paths.ts'
import { TimeZone } from '../../base/time-zone.ts'
import { JOB_STATES } from '../../extensions/jobs/state/job-commands.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatTimestamp, parseAgo } from '../common/time-arguments.ts'
import { parseZonedTime } from '../schedule/schedule-options.ts'

/** The command-line options that select jobs. A job must match all of them. */
export interface JobFilterOptions {
  readonly state?: Job['state']
  readonly name?: string
  readonly deduplicationId?: string
  readonly search?: string
  readonly errorType?: string
  readonly errorFingerprint?: string
  readonly since?: string
  readonly until?: string
}

/** Adds the options of `JobFilterOptions`. */
export function withJobFilterOptions(command: CliCommand): CliCommand {
  return command
    .choiceOption('--state <state>', 'select jobs in this state', JOB_STATES)
    .option('--name <name>', "select jobs with this name; '' selects jobs without one")
    .option('--deduplication-id <id>', 'select the latest job with this ID, and the job that it waits behind')
    .option(
      '--search <text>',
      'select jobs whose payload, deduplication ID, group, trace ID, error or result has this text',
    )
    .option('--error-type <type>', 'select jobs whose last error has this type (see `job errors`)')
    .option('--error-fingerprint <id>', 'select jobs whose last error has this message (see `job errors`)')
    .option('--since <time>', 'select jobs enqueued since this UTC time or duration ago, such as 2h')
    .option('--until <time>', 'select jobs enqueued before this UTC time or duration ago')
}

/** Converts the options to the filter of the HTTP API. Durations count back from `nowMs`. */
export function toJobFilter(options: JobFilterOptions, nowMs: number) {
  const { state, name, deduplicationId, search, errorType, errorFingerprint, since, until } = options
  const toTime = (text: string | undefined, option: string) => {
    if (text === undefined) return undefined
    const agoMs = parseAgo(text, option)
    return formatTimestamp(agoMs === null ? parseZonedTime(text, new TimeZone('UTC'), option) : nowMs - agoMs)
  }
  return {
    state,
    name,
    deduplication_id: deduplicationId,
    search,
    error_type: errorType,
    error_fingerprint: errorFingerprint,
    since: toTime(since, '--since'),
    until: toTime(until, '--until'),
  }
}
