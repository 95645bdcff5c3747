import { ownershipFields } from '../../../security/model/owner.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { readAuthorizedPage } from '../../../state-machine/service/authorized-page.ts'
import {
  conditionalGetResponse,
  parseVersionCondition,
  preconditionFailedResponse,
  versionedResponse,
} from '../../api/conditional-requests.ts'
import {
  type HttpRequest,
  type HttpResponse,
  type HttpRoute,
  type JsonSchema,
  jsonResponse,
} from '../../api/http-route.ts'
import { pageQuery } from '../../api/json-schemas.ts'
import { dueTime } from '../cron/next-run.ts'
import { ScheduleError } from '../cron/schedule-error.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import {
  type NamedSchedule,
  nextRuns,
  parseStoredSchedule,
  type ScheduleDefinition,
  validateSchedule,
} from '../definition.ts'
import { putSchedulePermission } from '../permissions.ts'
import type { SchedulerCommand, SchedulerReply, ScheduleState } from '../state/commands.ts'
import { formatRunTime, runIdOf } from '../state/runs/run-record.ts'
import { isInFiredRange } from '../state/schedules/fired-ranges.ts'
import { schedulerProblem, schedulerUnavailableProblem } from './problems.ts'
import { SCHEDULER_ROUTE_DOCS } from './route-docs.ts'
import {
  NEW_SCHEDULE_SCHEMA,
  NEXT_RUNS_SCHEMA,
  PREVIEW_QUERY,
  SCHEDULE_BATCH_RESPONSE_SCHEMA,
  SCHEDULE_BATCH_SCHEMA,
  SCHEDULE_ID_PARAMETER,
  SCHEDULE_PAGE_SCHEMA,
  SCHEDULE_SCHEMA,
  TRIGGERED_RUN_SCHEMA,
} from './schedule-schemas.ts'
import type { SchedulerFacade } from './scheduler-facade.ts'

/**
 * The maximum sum of the `limit` fields of the schedules in one request. Validation has to enumerate that
 * many runs.
 */
const RUN_LIMIT_SUM_MAX = 10_000

/** A schedule in a request body. Its name comes from the URL path, or from `id` in a batch. */
type ScheduleInput = ScheduleDefinition & { readonly id?: string; readonly state?: object }

interface ScheduleBatchInput {
  readonly schedules: readonly ScheduleInput[]
}

// Schedules contain record payloads, which may be confidential.
const COLLECTION_ROUTE = { path: '/v1/schedules', group: 'Schedules' } as const
/** The permission to trigger or backfill a schedule without changing its definition. */
export const RUN_SCHEDULE_PERMISSION = { operation: 'write', type: 'schedule', nameParameter: 'id' } as const
export const SCHEDULE_ROUTE = {
  ...COLLECTION_ROUTE,
  path: `${COLLECTION_ROUTE.path}/:id`,
  parameters: SCHEDULE_ID_PARAMETER,
  requires: { operation: 'alter', type: 'schedule', nameParameter: 'id' },
} as const

/** The common fields of the routes that only read one schedule. */
const READ_ONLY_ROUTE = {
  ...SCHEDULE_ROUTE,
  requires: { operation: 'describe', type: 'schedule', nameParameter: 'id' },
} as const

/** Returns the HTTP routes that manage schedules. See docs/guides/scheduling.md. */
export function scheduleRoutes(schedules: SchedulerFacade): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      ...COLLECTION_ROUTE,
      requires: 'authentication',
      operation: 'listSchedules',
      ...SCHEDULER_ROUTE_DOCS.listSchedules,
      query: pageQuery('schedules'),
      responseSchemas: { 200: SCHEDULE_PAGE_SCHEMA },
      handle: (request) => list(schedules, request),
    },
    {
      method: 'POST',
      ...COLLECTION_ROUTE,
      requires: 'authentication',
      extraPermissions: ({ body }) => (body as ScheduleBatchInput).schedules.map(putSchedulePermission),
      operation: 'putSchedules',
      ...SCHEDULER_ROUTE_DOCS.putSchedules,
      body: SCHEDULE_BATCH_SCHEMA,
      responseSchemas: { 200: SCHEDULE_BATCH_RESPONSE_SCHEMA },
      handle: (request) => putAll(schedules, request),
    },
    {
      method: 'GET',
      ...READ_ONLY_ROUTE,
      operation: 'getSchedule',
      ...SCHEDULER_ROUTE_DOCS.getSchedule,
      responseSchemas: { 200: SCHEDULE_SCHEMA },
      isVersioned: true,
      handle: (request) => get(schedules, request),
    },
    {
      method: 'PUT',
      ...SCHEDULE_ROUTE,
      operation: 'putSchedule',
      ...SCHEDULER_ROUTE_DOCS.putSchedule,
      body: NEW_SCHEDULE_SCHEMA,
      responseSchemas: { 200: SCHEDULE_SCHEMA, 201: SCHEDULE_SCHEMA },
      isVersioned: true,
      handle: (request) => put(schedules, request),
    },
    {
      method: 'DELETE',
      ...SCHEDULE_ROUTE,
      requires: { operation: 'delete', type: 'schedule', nameParameter: 'id' },
      operation: 'deleteSchedule',
      ...SCHEDULER_ROUTE_DOCS.deleteSchedule,
      responseSchemas: { 200: SCHEDULE_SCHEMA },
      isVersioned: true,
      handle: (request) => remove(schedules, request),
    },
    {
      method: 'GET',
      ...READ_ONLY_ROUTE,
      path: `${SCHEDULE_ROUTE.path}/preview`,
      operation: 'previewSchedule',
      ...SCHEDULER_ROUTE_DOCS.previewSchedule,
      query: PREVIEW_QUERY,
      responseSchemas: { 200: NEXT_RUNS_SCHEMA },
      handle: (request) => preview(schedules, request),
    },
    actionRoute(schedules, 'pause', SCHEDULE_SCHEMA),
    actionRoute(schedules, 'resume', SCHEDULE_SCHEMA),
    actionRoute(schedules, 'trigger', TRIGGERED_RUN_SCHEMA),
  ]
}

function actionRoute(
  schedules: SchedulerFacade,
  kind: 'pause' | 'resume' | 'trigger',
  responseSchema: JsonSchema,
): HttpRoute {
  return {
    method: 'POST',
    ...SCHEDULE_ROUTE,
    path: `${SCHEDULE_ROUTE.path}/${kind}`,
    requires: kind === 'trigger' ? RUN_SCHEDULE_PERMISSION : SCHEDULE_ROUTE.requires,
    operation: `${kind}Schedule`,
    ...SCHEDULER_ROUTE_DOCS[`${kind}Schedule`],
    responseSchemas: { 200: responseSchema },
    handle: (request) => submit(schedules, { kind, id: scheduleIdParameter(request) }, request),
  }
}

export function scheduleIdParameter({ parameters }: HttpRequest): string {
  return parameters['id']!
}

async function submit(
  schedules: SchedulerFacade,
  command: Exclude<SchedulerCommand, { kind: 'put' | 'work' | 'check-clock' | 'recompute-times' }>,
  request: HttpRequest,
): Promise<HttpResponse> {
  const reply = await schedules.submit(command, request)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind === 'schedule') return jsonResponse(200, scheduleBody(reply.state))
  if (reply.kind === 'triggered') return jsonResponse(200, { run_id: reply.runId })
  const dependent = reply.kind === 'rejected' ? reply.dependent : undefined
  if (dependent !== undefined && !request.isVisible('describe', 'schedule', dependent))
    return schedulerProblem(
      'dependency-conflict',
      `cannot delete schedule ${command.id} because a schedule that you may not describe depends on it: ask an administrator to delete or change that schedule`,
    )
  return problemForReply(reply, command.id)
}

function remove(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const client = schedules.userOf(request)
  return submit(
    schedules,
    { kind: 'delete', id: scheduleIdParameter(request), client, ...parseVersionCondition(request) },
    request,
  )
}

async function get(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const id = scheduleIdParameter(request)
  const reply = await schedules.query({ kind: 'show', id }, request)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind !== 'schedule') return problemForReply(reply, id)
  const { headers, ...response } = conditionalGetResponse(
    request,
    scheduleBody(reply.state),
    reply.state.schedule.version,
  )
  // The ETag covers only the definition, so a cached response could contain stale progress.
  return { ...response, headers: { ...headers, 'cache-control': 'no-store' } }
}

async function list(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const { query, isVisible } = request
  const { prefix, cursor: after } = query as { prefix: string; cursor: string }
  const found = await readAuthorizedPage<ScheduleState>(
    { prefix, after, limit: Number(query['limit']) },
    {
      read: async (page) => {
        const reply = await schedules.query({ kind: 'list', page }, request)
        if (isRejected(reply)) return reply
        const { states, hasMore } = reply as Extract<SchedulerReply, { kind: 'schedules' }>
        return { items: states, next: hasMore ? states.at(-1)!.schedule.id : null }
      },
      nameOf: ({ schedule }) => schedule.id,
      isAllowed: (name) => isVisible('describe', 'schedule', name),
    },
  )
  if (isRejected(found)) return schedulerUnavailableProblem(found)
  return jsonResponse(200, { schedules: found.items.map(scheduleBody), next: found.next })
}

async function put(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const id = scheduleIdParameter(request)
  const named = validateSchedules([{ ...(request.body as ScheduleInput), id }])
  if (typeof named === 'string') return schedulerProblem('bad-request', named)
  const owned = named.map((schedule) => schedules.assignOwner(request, schedule))
  const reply = await schedules.submit(
    { kind: 'put', schedules: owned, ...parseVersionCondition(request) },
    request,
  )
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind !== 'put') return problemForReply(reply, id)
  const state = reply.states[0]!
  return versionedResponse(reply.newCount === 1 ? 201 : 200, scheduleBody(state), state.schedule.version)
}

async function putAll(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const { schedules: inputs } = request.body as ScheduleBatchInput
  const named = validateSchedules(inputs)
  if (typeof named === 'string') return schedulerProblem('bad-request', named)
  const owned = named.map((schedule) => schedules.assignOwner(request, schedule))
  const reply = await schedules.submit({ kind: 'put', schedules: owned }, request)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  return reply.kind === 'put'
    ? jsonResponse(200, { schedules: reply.states.map(scheduleBody) })
    : problemForReply(reply, named[0]!.id)
}

/** Validates the schedules of a request. Returns them, or the message of the first error. */
function validateSchedules(inputs: readonly ScheduleInput[]): readonly NamedSchedule[] | string {
  const limits = inputs.reduce((sum, { limit = 0 }) => sum + limit, 0)
  if (limits > RUN_LIMIT_SUM_MAX)
    return `the limit fields (maximum number of runs) of the schedules in this request add up to ${limits} runs, but the maximum is ${RUN_LIMIT_SUM_MAX}; split the request`
  const zones = new TimeZoneCache()
  const byId = new Map<string, NamedSchedule>()
  for (const { id, state: _, ...definition } of inputs) {
    const named = validateSchedule(id!, definition, zones)
    if (named instanceof ScheduleError) {
      const location = named.position === null ? '' : ` (at character ${named.position + 1} of the pattern)`
      return `schedule ${id}: ${named.message}${location}`
    }
    if (byId.has(id!)) return `schedule ${id} appears more than once in the request`
    byId.set(id!, named)
  }
  return [...byId.values()]
}

async function preview(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const id = scheduleIdParameter(request)
  const reply = await schedules.query({ kind: 'show', id }, request)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind !== 'schedule') return problemForReply(reply, id)
  const { schedule } = reply.state
  const { nextMs, firedRanges = [] } = schedule.progress
  const parsed = parseStoredSchedule(schedule, new TimeZoneCache())
  const count = Number(request.query['n'])
  const first = nextMs === null ? [] : [nextMs]
  const laterTimes = nextRuns(
    parsed,
    Math.max(nextMs ?? 0, schedules.environment!.wallMs()),
    count - first.length,
  )
  const upcoming = laterTimes.filter((at) => !firedRanges.some((range) => isInFiredRange(range, at)))
  const runs = [...first, ...upcoming].map((at) => ({
    run_id: runIdOf(id, at),
    scheduled_for: formatRunTime(at),
    due: formatRunTime(dueTime(parsed, at)),
  }))
  return jsonResponse(200, { runs })
}

/**
 * Maps the state machine's rejection reasons, which are stored with idempotent responses, to public problem
 * types.
 */
const PROBLEM_TYPES = {
  'invalid-target': 'invalid-target',
  denied: 'owner-denied',
  past: 'bad-request',
  'already-running': 'already-running',
  'dependency-conflict': 'dependency-conflict',
  'too-many-schedules': 'too-many-schedules',
} as const

/** Converts a failure reply of the scheduler's state machine to an HTTP error response. */
export function problemForReply(reply: SchedulerReply, id: string): HttpResponse {
  if (reply.kind === 'version-conflict') return preconditionFailedResponse(reply.error)
  if (reply.kind === 'rejected') return schedulerProblem(PROBLEM_TYPES[reply.reason], reply.detail)
  return schedulerProblem('not-found', `schedule ${id} does not exist`)
}

/** Returns the JSON representation of a schedule for HTTP responses. */
function scheduleBody({ schedule, blockedReason, isDenied }: ScheduleState): object {
  const { isPaused, nextMs, dueMs, lastMs, runs, missed, backfill } = schedule.progress
  const formatTime = (ms: number | null) => (ms === null ? null : formatRunTime(ms))
  return {
    id: schedule.id,
    ...schedule.definition,
    state: {
      paused: isPaused || isDenied === true,
      next: formatTime(nextMs),
      due: formatTime(dueMs),
      last: formatTime(lastMs),
      runs,
      missed,
      blocked_reason: blockedReason,
      backfill: formatTime(backfill?.nextMs ?? null),
      ...ownershipFields(schedule.owner),
    },
  }
}
