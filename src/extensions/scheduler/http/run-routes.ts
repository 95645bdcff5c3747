import { calendarMs } from '../../../base/environment.ts'
import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { permissionDeniedResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { nextRun } from '../cron/next-run.ts'
import type { ParsedSchedule } from '../cron/parsed-schedule.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import { parseStoredSchedule } from '../definition.ts'
import { runJson } from '../run-json.ts'
import { schedulerProblem } from './problems.ts'
import { SCHEDULER_ROUTE_DOCS } from './route-docs.ts'
import { scheduleAccess } from './schedule-routes.ts'
import {
  BACKFILL_REQUEST_SCHEMA,
  BACKFILL_RESPONSE_SCHEMA,
  RUN_PAGE_SCHEMA,
  RUNS_QUERY,
} from './schedule-schemas.ts'
import type { SchedulerFacade } from './scheduler-facade.ts'

const BACKFILL_RUNS_MAX = 10_000

/** Returns the HTTP routes that list and backfill schedule runs. See docs/guides/schedule-runs.md. */
export function runRoutes(schedules: SchedulerFacade): readonly HttpRoute[] {
  return bindRoutes('Schedules', SCHEDULER_ROUTE_DOCS, schedules, { backfillSchedule, listRuns })
}

const backfillSchedule = defineRoute('POST', '/v1/schedules/:id/backfill', {
  ...scheduleAccess('write'),
  body: BACKFILL_REQUEST_SCHEMA,
  responseSchemas: { 200: BACKFILL_RESPONSE_SCHEMA },
  async handle(request, schedules: SchedulerFacade) {
    const { id } = request.parameters
    const { start, end } = request.body
    const startMs = parseRfc3339(start)
    const endMs = parseRfc3339(end)
    if (startMs === null || endMs === null)
      return schedulerProblem(
        'bad-request',
        `the schedule backfill start and end must ${TIMESTAMP_REQUIREMENT}`,
      )
    if (startMs >= endMs)
      return schedulerProblem('bad-request', 'the schedule backfill start must be earlier than its end')
    const { schedule } = (await schedules.query({ kind: 'show', id }, 'schedule', request)).state
    const { environment } = schedules.port
    const untilMs = Math.min(endMs, calendarMs(environment!))
    const parsed = parseStoredSchedule(schedule, new TimeZoneCache())
    const firstMs = nextRun(parsed, startMs - 1)
    const runs = await countRuns(parsed, firstMs, untilMs, new TimeSlice(environment!))
    if (runs > BACKFILL_RUNS_MAX)
      return schedulerProblem(
        'bad-request',
        `the backfill range contains more than ${BACKFILL_RUNS_MAX} runs of the schedule; use a shorter range`,
      )
    await schedules.requireTargets([schedule], request, true)
    if (runs > 0)
      await schedules.submit({ kind: 'backfill', id, firstMs: firstMs!, endMs: untilMs }, 'schedule', request)
    return jsonResponse(200, { runs })
  },
})

/**
 * Counts the scheduled times from `firstMs` up to but excluding `endMs`. Stops at `BACKFILL_RUNS_MAX` + 1.
 */
async function countRuns(
  parsed: ParsedSchedule,
  firstMs: number | null,
  endMs: number,
  timeSlice: TimeSlice,
): Promise<number> {
  let count = 0
  for (let at = firstMs; at !== null && at < endMs && count <= BACKFILL_RUNS_MAX; at = nextRun(parsed, at)) {
    count++
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return count
}

const listRuns = defineRoute('GET', '/v1/runs', {
  requires: 'authentication',
  query: RUNS_QUERY,
  responseSchemas: { 200: RUN_PAGE_SCHEMA },
  async handle(request, schedules: SchedulerFacade) {
    const { query, isAllowed, isVisible } = request
    const { schedule, cursor, state = null, limit } = query
    const permission = { operation: 'describe', type: 'schedule', name: schedule } as const
    if (schedule !== '' && !isAllowed(permission.operation, permission.type, schedule))
      return permissionDeniedResponse(request, permission)
    const runsQuery = { kind: 'runs', schedule: schedule === '' ? null : schedule, state, limit } as const
    let truncated = false
    for (let after = cursor; ; ) {
      const reply = await schedules.query({ ...runsQuery, after }, 'runs', request)
      const { next } = reply
      const runs = reply.runs.filter((run) => isVisible('describe', 'schedule', run.schedule))
      truncated ||= reply.trimmed?.some((id) => isVisible('describe', 'schedule', id)) ?? false
      const visibleNext =
        next === null || isVisible('describe', 'schedule', next) ? next : runs.at(-1)?.schedule
      // The cursor would reveal a schedule that the client may not describe, so fetch the next page here.
      if (visibleNext === undefined) after = next!
      else return jsonResponse(200, { runs: runs.map((run) => runJson(run)), next: visibleNext, truncated })
    }
  },
})
