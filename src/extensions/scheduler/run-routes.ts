import { notAllowed } from '../../base/http-problem.ts'
import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { TIME_FORM, timeOf } from '../../base/time-text.ts'
import { Turn } from '../../base/turn.ts'
import { isRefused } from '../../machine/answers.ts'
import { nextRun } from './cron/next-run.ts'
import type { Schedule } from './cron/schedule.ts'
import { Zones } from './cron/zones.ts'
import { timetableOf } from './definition.ts'
import { problem, refusedProblem } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { fault, idOf, OF_ONE, RUNNING } from './routes.ts'
import { runBody } from './run-body.ts'
import type { RunState } from './run-book.ts'
import type { Schedules } from './schedules.ts'
import { BACKFILL, BACKFILLED, RUNS, RUNS_QUERY } from './shapes.ts'

/** The most runs of one backfill. */
const BACKFILL_MAX = 10_000

/** The HTTP routes of runs; see docs/guides/scheduling.md. */
export function runRoutes(schedules: Schedules): readonly HttpRoute[] {
  return [
    {
      method: 'POST',
      ...OF_ONE,
      path: `${OF_ONE.path}/backfill`,
      needs: RUNNING,
      operation: 'backfillSchedule',
      ...DOCS.backfillSchedule,
      body: BACKFILL,
      answers: { 200: BACKFILLED },
      handle: (request) => backfill(schedules, request),
    },
    {
      method: 'GET',
      path: '/v1/runs',
      group: 'Schedules',
      needs: 'admission',
      operation: 'listRuns',
      ...DOCS.listRuns,
      query: RUNS_QUERY,
      answers: { 200: RUNS },
      handle: (request) => list(schedules, request),
    },
  ]
}

async function backfill(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const id = idOf(request)
  const { start, end } = request.body as { readonly start: string; readonly end: string }
  const [startMs, endMs] = [timeOf(start), timeOf(end)]
  if (startMs === null || endMs === null)
    return problem('bad-request', `the schedule backfill start and end must ${TIME_FORM}`)
  if (startMs >= endMs)
    return problem('bad-request', 'the schedule backfill start must be earlier than its end')
  const shown = await schedules.query({ kind: 'show', id }, request)
  if (isRefused(shown)) return refusedProblem(shown)
  if (shown.kind !== 'schedule') return fault(shown, id)
  const { environment } = schedules
  const untilMs = Math.min(endMs, environment!.wallMs())
  const timetable = timetableOf(shown.state.schedule, new Zones())
  const firstMs = nextRun(timetable, startMs - 1)
  const runs = await countRuns(timetable, firstMs, untilMs, new Turn(environment!))
  if (runs > BACKFILL_MAX)
    return problem(
      'bad-request',
      `the backfill range contains more than ${BACKFILL_MAX} runs of the schedule; use a shorter range`,
    )
  if (runs === 0) return jsonAnswer(200, { runs })
  const command = { kind: 'backfill', id, firstMs: firstMs!, endMs: untilMs } as const
  const reply = await schedules.submit(command, request)
  if (isRefused(reply)) return refusedProblem(reply)
  return reply.kind === 'schedule' ? jsonAnswer(200, { runs }) : fault(reply, id)
}

/** Counts the runs from the first one to before `endMs`, up to one more than there may be. */
async function countRuns(
  timetable: Schedule,
  firstMs: number | null,
  endMs: number,
  turn: Turn,
): Promise<number> {
  let count = 0
  for (let at = firstMs; at !== null && at < endMs && count <= BACKFILL_MAX; at = nextRun(timetable, at)) {
    count++
    if (turn.isOver) await turn.next()
  }
  return count
}

async function list(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const { query, may, sees } = request
  const { schedule, cursor } = query as { schedule: string; cursor: string }
  const right = { operation: 'describe', type: 'schedule', name: schedule } as const
  if (schedule !== '' && !may(right.operation, right.type, schedule)) return notAllowed(request, right)
  const asked = {
    kind: 'runs',
    schedule: schedule === '' ? null : schedule,
    state: (query['state'] ?? null) as RunState | null,
    limit: Number(query['limit']),
  } as const
  for (let after = cursor; ; ) {
    const reply = await schedules.query({ ...asked, after }, request)
    if (isRefused(reply)) return refusedProblem(reply)
    if (reply.kind !== 'runs') return fault(reply, schedule)
    const { next } = reply
    const runs = reply.runs.filter((run) => sees('describe', 'schedule', run.schedule))
    const shownNext = next === null || sees('describe', 'schedule', next) ? next : runs.at(-1)?.schedule
    // A name that may not be told is gone on with here.
    if (shownNext === undefined) after = next!
    else return jsonAnswer(200, { runs: runs.map((run) => runBody(run)), next: shownNext })
  }
}
