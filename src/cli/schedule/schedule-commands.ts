import { TimeZone } from '../../base/time-zone.ts'
import { upstreamIdsOf } from '../../extensions/scheduler/state/dag/dependencies.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { addScheduleListCommands } from './list-commands.ts'
import { addSchedulePreviewCommand } from './preview-command.ts'
import { parseZonedTime } from './schedule-options.ts'
import { defineScheduleImportCommand, defineScheduleSetCommand } from './set-import-commands.ts'
import { formatNextRun } from './time-format.ts'

/** Sorts schedules so that each precedes the schedules it depends on. Otherwise keeps the argument order. */
async function dependentsFirst(http: BrokerHttpClient, ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 1) return ids
  const parents = new Map<string, readonly string[]>()
  for (const id of ids) {
    const { data: schedule } = await http.GET('/v1/schedules/{id}', { params: { path: { id } } })
    parents.set(id, upstreamIdsOf(schedule))
  }
  const seen = new Set<string>()
  const ordered: string[] = []
  const visit = (id: string): void => {
    if (seen.has(id) || !parents.has(id)) return
    seen.add(id)
    for (const parent of parents.get(id)!) visit(parent)
    ordered.push(id)
  }
  for (const id of ids.toReversed()) visit(id)
  return ordered.reverse()
}

async function scheduleTrigger({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/trigger', { params: { path: { id } } })
    await output.status(data, `triggered schedule run ${data.run_id}`)
  }
}

async function schedulePause({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/pause', { params: { path: { id } } })
    await output.status(data, `paused schedule ${id}`)
  }
}

async function scheduleResume({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/resume', { params: { path: { id } } })
    await output.status(data, `resumed schedule ${id}, next run: ${formatNextRun(data)}`)
  }
}

async function scheduleDelete({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of await dependentsFirst(http, ids)) {
    const { data } = await http.DELETE('/v1/schedules/{id}', { params: { path: { id } } })
    await output.status(data, `deleted schedule ${id}`)
  }
}

interface BackfillOptions {
  readonly from: string
  readonly until?: string
}

/** Implements `schedule backfill`: creates a schedule's runs for a past time range. */
async function scheduleBackfill(
  { io, output, http }: HttpContext,
  id: string,
  { from, until }: BackfillOptions,
): Promise<void> {
  const params = { path: { id } }
  const { zone = 'UTC' } = (await http.GET('/v1/schedules/{id}', { params })).data
  const timeZone = new TimeZone(zone)
  const startMs = parseZonedTime(from, timeZone, '--from')
  const endMs = until === undefined ? io.environment.wallMs() : parseZonedTime(until, timeZone, '--until')
  if (startMs >= endMs)
    throw usageError(
      until === undefined
        ? `--from must be in the past, got ${from}`
        : `--from (${from}) must be earlier than --until (${until})`,
    )
  const range = { start: new Date(startMs).toISOString(), end: new Date(endMs).toISOString() }
  const { data } = await http.POST('/v1/schedules/{id}/backfill', { params, body: range })
  await output.status(data, `backfilling ${formatCount(data.runs, 'run')} of schedule ${id}`)
}

/** Registers the `schedule` command and its subcommands. */
export function addScheduleCommands(program: CliCommand): void {
  const group = program.command('schedule').description('manage cron schedules')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): CliCommand => withLockOptions(command(usage))
  defineScheduleSetCommand(fencedCommand('set <name> [pattern...]'))
  addScheduleListCommands(command)
  fencedCommand('backfill <name>')
    .description('create the runs of a cron schedule for a past time range')
    .requiredOption(
      '--from <time>',
      "start of the time range to backfill, inclusive; in the schedule's time zone unless it has a UTC offset",
    )
    .option('--until <time>', 'end of the time range to backfill, exclusive (default: now)')
    .httpAction(scheduleBackfill)
    .examples('millrace schedule backfill report --from 2026-12-01 --until 2026-12-24')
  for (const [name, description, action] of [
    ['trigger', 'run schedules now, even if they are paused', scheduleTrigger],
    ['pause', 'pause schedules until they are resumed', schedulePause],
    ['resume', 'resume paused schedules, skipping the runs that were due during the pause', scheduleResume],
    ['delete', 'delete schedules', scheduleDelete],
  ] as const)
    fencedCommand(`${name} <name...>`)
      .description(description)
      .httpAction(action)
      .examples(`millrace schedule ${name} report`)
  defineScheduleImportCommand(fencedCommand('import <file>'))
  addSchedulePreviewCommand(group)
}
