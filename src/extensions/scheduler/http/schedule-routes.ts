import { calendarMs } from '../../../base/environment.ts'
import { isJson } from '../../../base/json-syntax.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { formatLocalTime, loadTimeZones } from '../../../base/time-zone.ts'
import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { definitionName, enumOf, type JsonOf } from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import { priorityError, VALUE_DEPTH_MAX } from '../../jobs/queue-settings.ts'
import { dueTime } from '../cron/next-run.ts'
import { normalizeEvery } from '../cron/parse-schedule.ts'
import { ScheduleError } from '../cron/schedule-error.ts'
import { TimeZoneCache } from '../cron/time-zone-cache.ts'
import {
  type NamedSchedule,
  nextRuns,
  parseStoredSchedule,
  scheduleWarning,
  toSentDefinition,
  validateSchedule,
} from '../definition.ts'
import { scheduleOwnerPermissions } from '../permissions.ts'
import { runJson } from '../run-json.ts'
import { isFailing, type ScheduleState } from '../state/commands.ts'
import { formatRunTime, runIdOf } from '../state/runs/run-record.ts'
import { isInFiredRange } from '../state/schedules/fired-ranges.ts'
import { targetLabel } from '../state/schedules/target-status.ts'
import { schedulerProblem } from './problems.ts'
import { SCHEDULER_ROUTE_DOCS } from './route-docs.ts'
import {
  CRON_PREVIEW_QUERY,
  CRON_PREVIEW_SCHEMA,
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
const CRON_PREVIEW_COUNT = 5
/** The search for failing schedules reads at least this many at once, because most turn out to be healthy. */
const CANDIDATES_MIN = 200
const FOUND_TARGETS_MAX = 1_000

// Even reading requires a permission, because schedules contain record payloads, which may be confidential.
export const scheduleAccess = resourceAccess('schedule', 'id', { parameters: SCHEDULE_ID_PARAMETER })

type ScheduleInputs = JsonOf<typeof SCHEDULE_BATCH_SCHEMA>['schedules']

/** Returns the HTTP routes that manage schedules. See docs/guides/scheduling.md. */
export function scheduleRoutes(schedules: SchedulerFacade): readonly HttpRoute[] {
  return bindRoutes('Schedules', SCHEDULER_ROUTE_DOCS, schedules, {
    listSchedules,
    putSchedules: { ...putSchedules, warmUp: loadTimeZones },
    getSchedule: crud.get,
    putSchedule: { ...crud.put, warmUp: loadTimeZones },
    patchSchedule: { ...crud.patch, warmUp: loadTimeZones },
    deleteSchedule: crud.delete,
    previewSchedule,
    previewCron: { ...previewCron, warmUp: loadTimeZones },
    pauseSchedule: pauseOrResume('pause'),
    resumeSchedule: pauseOrResume('resume'),
    triggerSchedule,
  })
}

const listSchedules = defineListRoute('/v1/schedules', {
  plural: 'schedules',
  resourceType: 'schedule',
  schema: SCHEDULE_PAGE_SCHEMA,
  only: enumOf(
    ['failing', 'linked'],
    '`failing` returns only schedules that are blocked or whose latest attempt failed, unless a user has paused them. `linked` returns only schedules that have dependencies or dependents.',
  ),
  filters: {
    queue: { ...definitionName('queue'), description: 'Return only the schedules that target this queue.' },
  },
  async read(schedules: SchedulerFacade, page, request, only) {
    const queue = request.query['queue'] as string | undefined
    const items: ScheduleState[] = []
    const limit = only === 'failing' ? Math.max(page.limit, CANDIDATES_MIN) : page.limit
    let foundTargets: readonly string[] = []
    for (let { after } = page; ; ) {
      const query = {
        kind: 'list',
        page: { ...page, after, limit },
        foundTargets,
        targetQueue: queue,
        ...(only && { only }),
      } as const
      const { states, hasMore, scannedTo } = await schedules.query(query, 'schedules', request)
      // A leader of release 0.1.0 ignores `targetQueue`.
      const matches = states.filter(({ schedule }) => !queue || schedule.definition.target.queue === queue)
      const checked = await schedules.withTargetStatus(matches, request)
      items.push(...(only === 'failing' ? checked.filter(isFailing) : checked))
      if (!hasMore) return trimPage(items, page.limit, ({ schedule }) => schedule.id)
      const isCutShort = scannedTo === undefined && states.length < limit
      if (items.length >= page.limit || (isCutShort && items.length > 0)) {
        const kept = items.slice(0, page.limit)
        return { items: kept, next: kept.at(-1)!.schedule.id }
      }
      const usable = checked.filter(({ blockedReason }) => blockedReason === null)
      const labels = usable.map(({ schedule }) => targetLabel(schedule.definition.target))
      foundTargets = [...new Set([...labels, ...foundTargets])].slice(0, FOUND_TARGETS_MAX)
      after = scannedTo ?? states.at(-1)!.schedule.id
      await new TimeSlice(schedules.port.environment!).next()
    }
  },
  nameOf: ({ schedule }) => schedule.id,
  toJson: scheduleBody,
})

const putSchedules = defineRoute('POST', '/v1/schedules', {
  requires: 'authentication',
  body: SCHEDULE_BATCH_SCHEMA,
  responseSchemas: { 200: SCHEDULE_BATCH_RESPONSE_SCHEMA },
  extraPermissions: ({ body }) =>
    body.schedules.map(({ id }) => ({ operation: 'alter', type: 'schedule', name: id })),
  async handle(request, schedules: SchedulerFacade) {
    const inputs = request.body.schedules
    const pausedIds = inputs
      .filter(({ state }) => Reflect.get(state ?? {}, 'paused') === true)
      .map(({ id }) => id)
    const { states } = await saveAll(schedules, request, inputs, pausedIds.length > 0 ? { pausedIds } : {})
    return jsonResponse(200, { schedules: states.map(scheduleBody) })
  },
})

const crud = defineCrudRoutes('/v1/schedules/:id', {
  access: scheduleAccess,
  body: NEW_SCHEDULE_SCHEMA,
  changesTitle: 'ScheduleChanges',
  schema: SCHEDULE_SCHEMA,
  async read(request, schedules: SchedulerFacade) {
    const { id } = request.parameters
    const { state } = await schedules.query({ kind: 'show', id }, 'schedule', request)
    const [checked] = await schedules.withTargetStatus([state], request)
    return { json: scheduleBody(checked!), version: state.schedule.version }
  },
  async save(request, schedules) {
    const input = { ...request.body, id: request.parameters.id }
    const { states, newCount } = await saveAll(schedules, request, [input], parseVersionCondition(request))
    return { json: scheduleBody(states[0]!), version: states[0]!.schedule.version, isNew: newCount === 1 }
  },
  async remove(request, schedules) {
    const { id } = request.parameters
    const owner = schedules.port.authorize(request, [])
    // The scope of an API key is too large to send with the command.
    const client = owner && { name: owner.name, clientHost: owner.clientHost }
    const command = { kind: 'delete', id, client, ...parseVersionCondition(request) } as const
    return scheduleBody((await schedules.submit(command, 'schedule', request)).state)
  },
})

function pauseOrResume(kind: 'pause' | 'resume') {
  return defineRoute('POST', `/v1/schedules/:id/${kind}`, {
    ...scheduleAccess('alter'),
    responseSchemas: { 200: SCHEDULE_SCHEMA },
    async handle(request, schedules: SchedulerFacade) {
      const { id } = request.parameters
      return jsonResponse(
        200,
        scheduleBody((await schedules.submit({ kind, id }, 'schedule', request)).state),
      )
    },
  })
}

const triggerSchedule = defineRoute('POST', '/v1/schedules/:id/trigger', {
  ...scheduleAccess('write'),
  responseSchemas: { 200: TRIGGERED_RUN_SCHEMA },
  async handle(request, schedules: SchedulerFacade) {
    const { id } = request.parameters
    const { state } = await schedules.query({ kind: 'show', id }, 'schedule', request)
    await schedules.requireTargets([state.schedule], request, true)
    const reply = await schedules.submit({ kind: 'trigger', id }, 'triggered', request)
    return jsonResponse(200, { run_id: reply.runId })
  },
})

/** Validates schedules and saves them atomically, with the client as their owner. */
async function saveAll(
  schedules: SchedulerFacade,
  request: HttpRequest,
  inputs: ScheduleInputs,
  options: ReturnType<typeof parseVersionCondition> & { readonly pausedIds?: readonly string[] },
) {
  const owned = validateSchedules(inputs).map((schedule) => {
    const owner = schedules.port.authorize(request, scheduleOwnerPermissions(schedule.definition))
    validateHeaders(schedules, schedule)
    const tooWide = priorityError(schedule.definition.target, schedules.port.featureLevel)
    if (tooWide !== null) failWith(schedulerProblem('bad-request', `schedule ${schedule.id}: ${tooWide}`))
    return owner === undefined ? schedule : { ...schedule, owner }
  })
  await schedules.requireTargets(owned, request)
  return schedules.submit({ kind: 'put', schedules: owned, ...options }, 'put', request)
}

/** Ends the request if the target topic would reject a schedule's headers, such as a misspelt delay header. */
function validateHeaders({ port }: SchedulerFacade, { id, definition }: NamedSchedule): void {
  const { topic, key = null, value = null, headers } = definition.target
  if (topic === undefined || headers === undefined) return
  const error = port.validateRecord(topic, {
    key: key === null ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: Object.entries(headers).map(([name, text]) => textHeader(name, text)),
  })
  if (error !== null) failWith(schedulerProblem('bad-request', `schedule ${id}: ${error}`))
}

/** Validates the schedules of a request. Ends the request at the first error. */
function validateSchedules(inputs: ScheduleInputs): readonly NamedSchedule[] {
  const reject = (detail: string) => failWith(schedulerProblem('bad-request', detail))
  const limits = inputs.reduce((sum, { limit = 0 }) => sum + limit, 0)
  if (limits > RUN_LIMIT_SUM_MAX)
    return reject(
      `the limit fields (maximum number of runs) of the schedules in this request add up to ${limits} runs, but the maximum is ${RUN_LIMIT_SUM_MAX}; split the request`,
    )
  const zones = new TimeZoneCache()
  const byId = new Map<string, NamedSchedule>()
  for (const { id, state: _, ...definition } of inputs) {
    const named = validateSchedule(id, { ...definition, pattern: normalizeEvery(definition.pattern) }, zones)
    if (named instanceof ScheduleError) {
      const location = named.position === null ? '' : ` (at character ${named.position + 1} of the pattern)`
      return reject(`schedule ${id}: ${named.message}${location}`)
    }
    const { queue, value } = named.definition.target
    if (queue !== undefined && value != null && !isJson(Buffer.from(value), VALUE_DEPTH_MAX))
      return reject(`schedule ${id}: target.payload is nested more than ${VALUE_DEPTH_MAX} levels deep`)
    if (byId.has(id)) return reject(`schedule ${id} appears more than once in the request`)
    byId.set(id, named)
  }
  return [...byId.values()]
}

const previewSchedule = defineRoute('GET', '/v1/schedules/:id/preview', {
  ...scheduleAccess('describe'),
  query: PREVIEW_QUERY,
  responseSchemas: { 200: NEXT_RUNS_SCHEMA },
  async handle(request, schedules: SchedulerFacade) {
    const { id } = request.parameters
    const { schedule } = (await schedules.query({ kind: 'show', id }, 'schedule', request)).state
    const { nextMs, firedRanges = [] } = schedule.progress
    const parsed = parseStoredSchedule(schedule, schedules.zones)
    const first = nextMs === null ? [] : [nextMs]
    const afterMs = Math.max(nextMs ?? 0, calendarMs(schedules.port.environment!))
    const laterTimes = nextRuns(parsed, afterMs, request.query.n - first.length)
    const upcoming = laterTimes.filter((at) => !firedRanges.some((range) => isInFiredRange(range, at)))
    const runs = [...first, ...upcoming].map((at) => ({
      run_id: runIdOf(id, at),
      scheduled_for: formatRunTime(at),
      due: formatRunTime(dueTime(parsed, at)),
      due_local: formatLocalTime(parsed.zone, dueTime(parsed, at)),
    }))
    return jsonResponse(200, { runs })
  },
})

const previewCron = defineRoute('GET', '/v1/cron/preview', {
  requires: 'authentication',
  query: CRON_PREVIEW_QUERY,
  responseSchemas: { 200: CRON_PREVIEW_SCHEMA },
  async handle({ query: { name, exclude, ...timing } }, { port, zones }: SchedulerFacade) {
    const { environment } = port
    if (environment === null) return schedulerProblem('not-ready', 'the broker is starting: try again')
    const definition = { ...timing, exclude: exclude.split('\n').filter(Boolean), target: { queue: name } }
    const named = validateSchedule(name, definition, zones)
    if (named instanceof ScheduleError)
      return jsonResponse(200, { times: [], local_times: [], error: named.message })
    const parsed = parseStoredSchedule(named, zones)
    const times = nextRuns(parsed, calendarMs(environment), CRON_PREVIEW_COUNT)
    const localTimes = times.map((at) => formatLocalTime(parsed.zone, at))
    return jsonResponse(200, { times: times.map(formatRunTime), local_times: localTimes, error: null })
  },
})

/** Returns the JSON representation of a schedule for HTTP responses. */
function scheduleBody({ schedule, blockedReason, isDenied, lastRun }: ScheduleState) {
  const { isPaused, nextMs, dueMs, lastMs, runs, missed, backfill } = schedule.progress
  const warning = scheduleWarning(schedule)
  const formatTime = (ms: number | null) => (ms === null ? null : formatRunTime(ms))
  return {
    id: schedule.id,
    ...toSentDefinition(schedule.definition),
    state: {
      paused: isPaused || isDenied === true,
      next: formatTime(nextMs),
      due: formatTime(dueMs),
      last: formatTime(lastMs),
      runs,
      missed,
      blocked_reason: blockedReason,
      ...(warning !== null && { warning }),
      backfill: formatTime(backfill?.nextMs ?? null),
      ...(lastRun && { last_run: runJson({ schedule: schedule.id, run: lastRun }) }),
      ...ownershipFields(schedule.owner),
    },
  }
}
