import { InvalidArgumentError } from 'commander'
import type { NewSchedule, Schedule } from '../../../sdk/javascript/src/generated/paths.ts'
import type { RequestInput } from '../../../sdk/javascript/src/http-client.ts'
import { parseOpaqueJson, stringifyJson } from '../../base/exact-json.ts'
import { isJson } from '../../base/json-syntax.ts'
import { nonBlankLines } from '../../base/text.ts'
import {
  MISFIRE_POLICIES,
  type MisfireSettings,
  OVERLAP_POLICIES,
  type OverlapPolicy,
} from '../../extensions/scheduler/definition.ts'
import {
  DEPENDENCY_OUTCOMES,
  type DependencyOutcome,
  type ScheduleDependencies,
} from '../../extensions/scheduler/state/dag/dependencies.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  type DefinitionOptions,
  saveDefinition,
  withDefinitionOptions,
} from '../common/http/save-definition.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { parseJsonFile } from '../common/io/parse-json.ts'
import { readTextFile } from '../common/io/read-file.ts'
import {
  collectKeyValues,
  collectStrings,
  parseCount,
  parseDurationMs,
  parseInteger,
} from '../common/option-parsers.ts'
import { toRetry } from '../job/retry-options.ts'
import {
  parseZonedTime,
  type ScheduleTimingOptions,
  scheduleFromOptions,
  withTimingOptions,
  withZoneOption,
} from './schedule-options.ts'
import { formatNextRun } from './time-format.ts'

interface SetOptions extends Omit<ScheduleTimingOptions, 'name'>, DefinitionOptions {
  readonly topic?: string
  readonly webhook?: string
  readonly queue?: string
  readonly key?: string
  readonly value?: string
  /** JSON text. */
  readonly payload?: string
  readonly header?: Readonly<Record<string, string>>
  readonly misfire?: NonNullable<MisfireSettings['policy']>
  readonly misfireWindow?: number
  readonly misfireMax?: number
  readonly overlap?: OverlapPolicy
  readonly priority?: number
  readonly attempts?: number
  readonly atMostOnce?: boolean
  readonly retryDelay?: number
  readonly deadline?: number
  readonly name?: string
  readonly group?: string
  readonly timeout?: number
  readonly after?: readonly string[]
  readonly any?: boolean
}

const TARGET_KINDS = ['topic', 'webhook', 'queue'] as const

/** Limits on the number and total size of the schedules in one import request. */
const BATCH_SCHEDULES_MAX = 200
const BATCH_BYTES_MAX = 500_000

/** Implements `schedule set`: creates or changes a cron schedule. */
async function scheduleSet(
  { output, http }: HttpContext,
  id: string,
  words: string[],
  options: SetOptions,
): Promise<void> {
  const path = { id }
  const hasTarget = TARGET_KINDS.some((kind) => options[kind] !== undefined)
  const { data: saved } = await saveDefinition(options, {
    read: () => http.GET('/v1/schedules/{id}', { params: { path } }),
    write: (body: NewSchedule, header) => http.PUT('/v1/schedules/{id}', { params: { path, header }, body }),
    changes: (base) => buildChanges(id, words, options, base),
    superseded: hasTarget ? TARGET_KINDS.map((kind) => `target.${kind}`) : [],
  })
  const hint = hasNoFutureRuns(saved) ? ' (all of its run times are in the past)' : ''
  await output.status(saved, `saved schedule ${id}, next run: ${formatNextRun(saved)}${hint}`)
}

/** Returns whether a time-based schedule has no run times left. Always false for `@manually` schedules. */
function hasNoFutureRuns(saved: Schedule): boolean {
  return formatNextRun(saved) === 'never' && !saved.pattern.endsWith('@manually')
}

function buildChanges(
  id: string,
  words: string[],
  options: SetOptions,
  base: Partial<NewSchedule>,
): RequestInput<NewSchedule> {
  // A schedule that runs after other schedules needs no cron pattern.
  const pattern = words.join(' ') || (options.after === undefined ? (base.pattern ?? '') : '@manually')
  const merged = { ...base.target, ...options }
  const { zone, dst, jitter, exclude, start, end, limit, topic, webhook, queue, key, value, payload } =
    options
  if (TARGET_KINDS.filter((kind) => merged[kind] !== undefined).length !== 1)
    throw usageError('a schedule needs exactly one target: specify --topic, --webhook or --queue')
  if ((merged.queue === undefined ? payload : value) !== undefined)
    throw usageError('use --payload with --queue, and --value with --topic or --webhook')
  const timetable = scheduleFromOptions(pattern, { ...base, ...options, name: id })
  const toIsoTime = (text: string | undefined, option: string) =>
    text === undefined ? undefined : new Date(parseZonedTime(text, timetable.zone, option)).toISOString()
  const misfire = unlessEmpty({
    policy: options.misfire,
    window_ms: options.misfireWindow,
    max: options.misfireMax,
  })
  return {
    pattern,
    dialect: options.dialect,
    zone,
    dst,
    jitter_ms: jitter === undefined ? undefined : parseDurationMs(jitter),
    exclude,
    start: toIsoTime(start, '--start'),
    end: toIsoTime(end, '--end'),
    limit,
    misfire,
    target: {
      topic,
      webhook,
      queue,
      key,
      value,
      payload: payload && parseOpaqueJson(payload),
      headers: options.header,
      name: options.name,
      priority: options.priority,
      retry: toRetry(options),
      timeout_ms: options.timeout,
      group: options.group,
    },
    overlap: options.overlap,
    deadline_ms: options.deadline,
    depends_on: parseDependencies(options, base.depends_on),
  }
}

/** Applies `--after NAME[:OUTCOME]` and `--any` to the stored dependencies. Returns undefined to keep them. */
function parseDependencies(
  options: SetOptions,
  stored: ScheduleDependencies = {},
): ScheduleDependencies | undefined {
  const given = options.after?.map((text) => {
    const [id, on] = text.split(':') as [string, ...DependencyOutcome[]]
    if (on !== undefined && !DEPENDENCY_OUTCOMES.includes(on))
      throw usageError(
        `invalid outcome '${on}' in --after ${text}: expected one of ${DEPENDENCY_OUTCOMES.join(', ')}`,
      )
    return { id, ...(on === undefined ? {} : { on }) }
  })
  const all = given ?? stored.all
  return all && (options.any || stored.any ? { any: all } : { all })
}

/** Returns `fields`, or undefined if all of its properties are undefined. */
function unlessEmpty<Fields extends object>(fields: Fields): Fields | undefined {
  return Object.values(fields).some((value) => value !== undefined) ? fields : undefined
}

/**
 * Implements `schedule import`: creates or replaces schedules from a file in the format of `schedule list
 * --json`.
 */
async function scheduleImport({ io, json, output, http }: HttpContext, file: string): Promise<void> {
  const exported = nonBlankLines(readTextFile(file)).map(({ text, number }) =>
    parseJsonLine(text, file, number),
  )
  const schedules = exported.filter((schedule) => !wasFinished(schedule))
  const lines = schedules.map((schedule) => stringifyJson(schedule))
  if (schedules.length < exported.length)
    io.log(
      `skipped ${exported.length - schedules.length} of ${exported.length} schedules, because they had no further runs when they were exported`,
    )
  for (let from = 0; from < lines.length; ) {
    let end = from
    let byteLength = 0
    while (
      end < lines.length &&
      end - from < BATCH_SCHEDULES_MAX &&
      (end === from || byteLength < BATCH_BYTES_MAX)
    )
      byteLength += lines[end++]!.length
    const { data } = await http.POST('/v1/schedules', { body: { schedules: schedules.slice(from, end) } })
    if (json) for (const schedule of data.schedules) await output.json(schedule)
    from = end
  }
  output.info(`imported ${formatCount(lines.length, 'schedule')}`)
}

/** Returns whether an exported schedule had finished. A broker would reject it, or run it again. */
function wasFinished({ state, pattern }: Partial<Schedule>): boolean {
  return state?.next === null && !state.paused && !/@manually\s*$/i.test(String(pattern))
}

/** Parses an exported schedule. The broker validates its fields. */
function parseJsonLine(line: string, file: string, number: number): Schedule {
  const value = parseJsonFile(line, file, number)
  if (typeof value === 'object' && value !== null) return value as Schedule
  throw new CliError(`line ${number} of ${file} is not a valid schedule: expected one JSON object per line`)
}

function validateJson(text: string): string {
  if (isJson(Buffer.from(text))) return text
  throw new InvalidArgumentError(`expected JSON, such as '{"days":7}' or '"text"'.`)
}

/** Adds the options for a schedule's target and for the record or job that each run sends to it. */
function withTargetOptions(command: CliCommand): CliCommand {
  return command
    .option('--topic <name>', 'write a record to this topic each time the schedule runs')
    .option('--webhook <name>', 'send a record to this webhook each time the schedule runs')
    .option('--queue <name>', 'enqueue a job in this existing queue each time the schedule runs')
    .option('--key <text>', 'key of the record that each schedule run writes')
    .option('--value <text>', 'value of the record that each schedule run writes')
    .option('--payload <json>', "JSON payload of each run's job", validateJson)
    .option('--name <name>', "name of each run's job, by which a worker selects its handler")
    .option('--group <name>', "group of each run's job")
    .option(
      '--priority <number>',
      "priority of each run's job, from -255 to 255; workers receive higher priorities first (default: 0)",
      parseInteger,
    )
    .option(
      '--attempts <count>',
      "maximum number of attempts per job, including the first (default: the queue's)",
      parseCount,
    )
    .option('--at-most-once', "never start a run's job twice, even after a crash or a shutdown of its worker")
    .option(
      '--retry-delay <duration>',
      "delay before the first retry of a job; doubles with each retry (default: the queue's)",
      parseDurationMs,
    )
    .option(
      '--timeout <duration>',
      "fail each attempt after this time (default: the queue's)",
      parseDurationMs,
    )
    .option(
      '--header <name=value>',
      'add a header to the record that each schedule run writes; repeatable',
      collectKeyValues,
    )
}

/** Defines the options, help and action of `schedule set` on a subcommand that the caller created. */
export function defineScheduleSetCommand(command: CliCommand): void {
  withTargetOptions(withTimingOptions(withZoneOption(command)))
    .description('create a schedule, or change its settings')
    .choiceOption(
      '--misfire <policy>',
      'how to catch up on schedule runs missed while no broker was available (default: fire_once)',
      MISFIRE_POLICIES,
    )
    .option(
      '--misfire-window <duration>',
      'with --misfire window: catch up only on missed schedule runs that are at most this late (default: 366d)',
      parseDurationMs,
    )
    .option(
      '--misfire-max <count>',
      'maximum number of missed schedule runs to catch up on (default: 100)',
      parseCount,
    )
    .choiceOption(
      '--overlap <policy>',
      'what to do if a schedule run is due while the previous run is unfinished (default: skip)',
      OVERLAP_POLICIES,
    )
    .option(
      '--deadline <duration>',
      'fail a schedule run that has not finished within this time, including retries',
      parseDurationMs,
    )
    .option(
      '--after <name>',
      'run after the named schedule succeeds; use NAME:failure or NAME:completion for other outcomes; repeatable',
      collectStrings,
    )
    .option('--any', 'run as soon as any one of the --after schedules finishes, instead of waiting for all')
  withDefinitionOptions(command)
    .httpAction(scheduleSet)
    .details(
      "The schedule's pattern is a cron expression, or a shorthand such as @daily, @every 90m, @at <time> or @manually. Quote it so that the shell does not expand *. With --after, omit the pattern.",
      "Specify exactly one of --topic, --webhook and --queue as the schedule's target. The options of a job, --overlap and --deadline require --queue.",
    )
    .examples(
      "millrace schedule set report '30 2 * * MON-FRI' --zone Europe/Berlin --topic jobs --value report",
      'millrace schedule set backup @daily --queue backups --overlap buffer_one --deadline 1h',
      `millrace schedule set tidy --after backup --queue backups --payload '{"days":7}'`,
      'millrace schedule set tick @every 10s --topic ticks --misfire skip',
    )
}

/** Defines the options, help and action of `schedule import` on a subcommand that the caller created. */
export function defineScheduleImportCommand(command: CliCommand): void {
  command
    .description('create or replace schedules from a JSON Lines file, as printed by `schedule list --json`')
    .httpAction(scheduleImport)
    .details(
      'Schedules are imported in batches of up to 200. Each batch is atomic; the file as a whole is not.',
    )
    .examples('millrace schedule import schedules.jsonl')
}
