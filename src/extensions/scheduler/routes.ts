import {
  type HttpAnswer,
  type HttpRequest,
  type HttpRoute,
  type JsonSchema,
  jsonAnswer,
} from '../../base/http-route.ts'
import { changedProblem, conditionOf, shownAnswer, versionedAnswer } from '../../base/http-version.ts'
import { pageQuery } from '../../base/json-shapes.ts'
import { ownershipFields } from '../../base/owner.ts'
import { isRefused } from '../../machine/answers.ts'
import { allowedPage } from '../../machine/system/allowed-page.ts'
import { dueTime } from './cron/next-run.ts'
import { ScheduleFault } from './cron/schedule-fault.ts'
import { Zones } from './cron/zones.ts'
import { type Definition, type NamedDefinition, nextRuns, readDefinition, timetableOf } from './definition.ts'
import { problem, refusedProblem } from './problem.ts'
import { isIn } from './ran-times.ts'
import { rightToPut } from './rights.ts'
import { DOCS } from './route-docs.ts'
import { runIdOf, timeText } from './run-record.ts'
import type { SchedulerCommand, SchedulerReply, ScheduleState } from './schedule-command.ts'
import type { Schedules } from './schedules.ts'
import {
  DEFINED,
  DEFINED_ALL,
  ID_PARAMETER,
  PREVIEW,
  PREVIEW_QUERY,
  SCHEDULE,
  SCHEDULES,
  SCHEDULES_PUT,
  TRIGGERED,
} from './shapes.ts'

/** The most runs to which the limits of one request come, since each is counted. */
const LIMITS_MAX = 10_000

/** A schedule as clients send it: its name in the path, or with it. */
type GivenSchedule = Definition & { readonly id?: string; readonly state?: object }

interface GivenSchedules {
  readonly schedules: readonly GivenSchedule[]
}

// Schedules have records in them, which may be private.
const OF_ALL = { path: '/v1/schedules', group: 'Schedules' } as const
/** For whoever has a schedule run, as it is. */
export const RUNNING = { operation: 'write', type: 'schedule', by: 'id' } as const
export const OF_ONE = {
  ...OF_ALL,
  path: `${OF_ALL.path}/:id`,
  parameters: ID_PARAMETER,
  needs: { operation: 'alter', type: 'schedule', by: 'id' },
} as const

/** A route that only shows. */
const SHOWN = { ...OF_ONE, needs: { operation: 'describe', type: 'schedule', by: 'id' } } as const

/** The HTTP routes of schedules; see docs/guides/scheduling.md. */
export function schedulerRoutes(schedules: Schedules): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      ...OF_ALL,
      needs: 'admission',
      operation: 'listSchedules',
      ...DOCS.listSchedules,
      query: pageQuery('schedules'),
      answers: { 200: SCHEDULES },
      handle: (request) => list(schedules, request),
    },
    {
      method: 'POST',
      ...OF_ALL,
      needs: 'admission',
      needsToo: ({ body }) => (body as GivenSchedules).schedules.map(rightToPut),
      operation: 'putSchedules',
      ...DOCS.putSchedules,
      body: DEFINED_ALL,
      answers: { 200: SCHEDULES_PUT },
      handle: (request) => putAll(schedules, request),
    },
    {
      method: 'GET',
      ...SHOWN,
      operation: 'getSchedule',
      ...DOCS.getSchedule,
      answers: { 200: SCHEDULE },
      isVersioned: true,
      handle: (request) => show(schedules, request),
    },
    {
      method: 'PUT',
      ...OF_ONE,
      operation: 'putSchedule',
      ...DOCS.putSchedule,
      body: DEFINED,
      answers: { 200: SCHEDULE, 201: SCHEDULE },
      isVersioned: true,
      handle: (request) => put(schedules, request),
    },
    {
      method: 'DELETE',
      ...OF_ONE,
      needs: { operation: 'delete', type: 'schedule', by: 'id' },
      operation: 'deleteSchedule',
      ...DOCS.deleteSchedule,
      answers: { 200: SCHEDULE },
      isVersioned: true,
      handle: (request) => remove(schedules, request),
    },
    {
      method: 'GET',
      ...SHOWN,
      path: `${OF_ONE.path}/preview`,
      operation: 'previewSchedule',
      ...DOCS.previewSchedule,
      query: PREVIEW_QUERY,
      answers: { 200: PREVIEW },
      handle: (request) => preview(schedules, request),
    },
    deed(schedules, 'pause', SCHEDULE),
    deed(schedules, 'resume', SCHEDULE),
    deed(schedules, 'trigger', TRIGGERED),
  ]
}

function deed(schedules: Schedules, kind: 'pause' | 'resume' | 'trigger', answer: JsonSchema): HttpRoute {
  return {
    method: 'POST',
    ...OF_ONE,
    path: `${OF_ONE.path}/${kind}`,
    needs: kind === 'trigger' ? RUNNING : OF_ONE.needs,
    operation: `${kind}Schedule`,
    ...DOCS[`${kind}Schedule`],
    answers: { 200: answer },
    handle: (request) => submit(schedules, { kind, id: idOf(request) }, request),
  }
}

export function idOf({ parameters }: HttpRequest): string {
  return parameters['id']!
}

async function submit(
  schedules: Schedules,
  command: Exclude<SchedulerCommand, { kind: 'put' | 'work' | 'clock' | 'clocks' }>,
  request: HttpRequest,
): Promise<HttpAnswer> {
  const reply = await schedules.submit(command, request)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind === 'schedule') return jsonAnswer(200, bodyOf(reply.state))
  if (reply.kind === 'triggered') return jsonAnswer(200, { run_id: reply.runId })
  const dependent = reply.kind === 'refused' ? reply.dependent : undefined
  if (dependent !== undefined && !request.sees('describe', 'schedule', dependent))
    return problem(
      'dependency-conflict',
      `cannot delete schedule ${command.id} because a schedule that you may not describe depends on it: ask an administrator to delete or change that schedule`,
    )
  return fault(reply, command.id)
}

function remove(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const client = schedules.userOf(request)
  return submit(schedules, { kind: 'delete', id: idOf(request), client, ...conditionOf(request) }, request)
}

async function show(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const id = idOf(request)
  const reply = await schedules.query({ kind: 'show', id }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind !== 'schedule') return fault(reply, id)
  const { headers, ...answer } = shownAnswer(request, bodyOf(reply.state), reply.state.schedule.version)
  // The version is that of the definition: no cache may take how far it has come for the same too.
  return { ...answer, headers: { ...headers, 'cache-control': 'no-store' } }
}

async function list(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const { query, sees } = request
  const { prefix, cursor: after } = query as { prefix: string; cursor: string }
  const found = await allowedPage<ScheduleState>(
    { prefix, after, limit: Number(query['limit']) },
    {
      read: async (page) => {
        const reply = await schedules.query({ kind: 'list', page }, request)
        if (isRefused(reply)) return reply
        const { states, hasMore } = reply as Extract<SchedulerReply, { kind: 'schedules' }>
        return { items: states, next: hasMore ? states.at(-1)!.schedule.id : null }
      },
      nameOf: ({ schedule }) => schedule.id,
      isAllowed: (name) => sees('describe', 'schedule', name),
    },
  )
  if (isRefused(found)) return refusedProblem(found)
  return jsonAnswer(200, { schedules: found.items.map(bodyOf), next: found.next })
}

async function put(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const id = idOf(request)
  const named = read([{ ...(request.body as GivenSchedule), id }])
  if (typeof named === 'string') return problem('bad-request', named)
  const owned = named.map((one) => schedules.ownedBy(request, one))
  const reply = await schedules.submit({ kind: 'put', schedules: owned, ...conditionOf(request) }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind !== 'put') return fault(reply, id)
  const state = reply.states[0]!
  return versionedAnswer(reply.newCount === 1 ? 201 : 200, bodyOf(state), state.schedule.version)
}

async function putAll(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const { schedules: given } = request.body as GivenSchedules
  const named = read(given)
  if (typeof named === 'string') return problem('bad-request', named)
  const owned = named.map((one) => schedules.ownedBy(request, one))
  const reply = await schedules.submit({ kind: 'put', schedules: owned }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  return reply.kind === 'put'
    ? jsonAnswer(200, { schedules: reply.states.map(bodyOf) })
    : fault(reply, named[0]!.id)
}

/** Reads schedules, or says what is wrong with one of them. */
function read(given: readonly GivenSchedule[]): readonly NamedDefinition[] | string {
  const limits = given.reduce((sum, { limit = 0 }) => sum + limit, 0)
  if (limits > LIMITS_MAX)
    return `the limit fields (maximum number of runs) of the schedules in this request add up to ${limits} runs, but the maximum is ${LIMITS_MAX}; split the request`
  const zones = new Zones()
  const all = new Map<string, NamedDefinition>()
  for (const { id, state: _, ...definition } of given) {
    const named = readDefinition(id!, definition, zones)
    if (named instanceof ScheduleFault) {
      const where = named.position === null ? '' : ` (at character ${named.position + 1} of the pattern)`
      return `schedule ${id}: ${named.message}${where}`
    }
    if (all.has(id!)) return `schedule ${id} appears more than once in the request`
    all.set(id!, named)
  }
  return [...all.values()]
}

async function preview(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const id = idOf(request)
  const reply = await schedules.query({ kind: 'show', id }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind !== 'schedule') return fault(reply, id)
  const { schedule } = reply.state
  const { nextMs, ran = [] } = schedule.progress
  const timetable = timetableOf(schedule, new Zones())
  const count = Number(request.query['n'])
  const first = nextMs === null ? [] : [nextMs]
  const others = nextRuns(
    timetable,
    Math.max(nextMs ?? 0, schedules.environment!.wallMs()),
    count - first.length,
  )
  const coming = others.filter((at) => !ran.some((times) => isIn(times, at)))
  const runs = [...first, ...coming].map((at) => ({
    run_id: runIdOf(id, at),
    scheduled_for: timeText(at),
    due: timeText(dueTime(timetable, at)),
  }))
  return jsonAnswer(200, { runs })
}

/** Public problem types by rejection reason. The reasons are stored with idempotent responses, so they keep their names. */
const PROBLEM_TYPES = {
  'no-target': 'invalid-target',
  denied: 'owner-denied',
  past: 'bad-request',
  'under-way': 'already-running',
  'wrong-dependencies': 'dependency-conflict',
  'too-many-schedules': 'too-many-schedules',
} as const

/** The answer where the machine has said no. */
export function fault(reply: SchedulerReply, id: string): HttpAnswer {
  if (reply.kind === 'changed') return changedProblem(reply.fault)
  if (reply.kind === 'refused') return problem(PROBLEM_TYPES[reply.problem], reply.detail)
  return problem('not-found', `schedule ${id} does not exist`)
}

/** A schedule as it is shown over HTTP. */
function bodyOf({ schedule, waitsFor, isDenied }: ScheduleState): object {
  const { isPaused, nextMs, dueMs, lastMs, runs, missed, backfill } = schedule.progress
  const textOf = (ms: number | null) => (ms === null ? null : timeText(ms))
  return {
    id: schedule.id,
    ...schedule.definition,
    state: {
      paused: isPaused || isDenied === true,
      next: textOf(nextMs),
      due: textOf(dueMs),
      last: textOf(lastMs),
      runs,
      missed,
      blocked_reason: waitsFor,
      backfill: textOf(backfill?.nextMs ?? null),
      ...ownershipFields(schedule.owner),
    },
  }
}
