import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { type ProblemResponse, permissionDeniedResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { exactObject, integer, nullableString, string } from '../../../endpoint/json-schemas.ts'
import { findMissingPermission } from '../../../model/security/permissions.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { executeRunPermission } from '../permissions.ts'
import { runJson } from '../run-json.ts'
import type { WorkCommand } from '../state/commands.ts'
import { formatRunTime } from '../state/runs/run-record.ts'
import { scheduleIdOfRun } from '../state/runs/run-store.ts'
import { LEASE_FIELDS, WAIT_MS } from './job-schemas.ts'
import { requestLease } from './lease-request.ts'
import { schedulerProblem, schedulerUnavailableProblem, unwrap } from './problems.ts'
import { SCHEDULER_ROUTE_DOCS } from './route-docs.ts'
import { RUN_SCHEMA } from './schedule-schemas.ts'
import type { SchedulerFacade } from './scheduler-facade.ts'

const TOKEN = integer(
  "The fencing token of a worker's lease on a schedule run. Each new lease has a larger token.",
  { minimum: 1 },
)

const WORKER_PARAMETERS = {
  worker: string('The name of the worker queue whose runs to take, as set in `target.worker` of a schedule.'),
} as const

const RUN_PARAMETERS = {
  run_id: string('The ID of the schedule run, such as `backup@2026-12-24T00:00:00.000Z`.'),
} as const

const TAKE_RUN_REQUEST_SCHEMA = exactObject('TakeRunRequest', {
  description: "A worker's request to lease the next available schedule run.",
  properties: { ...LEASE_FIELDS, wait_ms: WAIT_MS },
  required: [],
})

const TAKE_RUN_RESPONSE_SCHEMA = exactObject('TakeRunResponse', {
  description:
    'The schedule run leased to the worker, or `"run": null` if no run became available within `wait_ms`.',
  properties: {
    run: {
      ...exactObject('LeasedRun', {
        description: 'The schedule run that is now leased to the worker, or null if no run is available.',
        properties: {
          run_id: { type: 'string' },
          schedule_id: { type: 'string' },
          scheduled_for: string('The time for which the schedule run was planned.'),
          attempt: integer('The number of this attempt at the schedule run, starting at 1.', { minimum: 1 }),
          token: TOKEN,
          value: nullableString('The input for the schedule run: `target.value` of the schedule.'),
          headers: { type: 'object', additionalProperties: { type: 'string' } },
        },
      }),
      type: ['object', 'null'],
    },
  },
})

/** The request body with which a worker renews its lease on a run or completes the run. */
const RUN_TOKEN_SCHEMA = exactObject('RunToken', {
  description: 'The fencing token that the worker received with its lease on the schedule run.',
  properties: { token: TOKEN },
})

/** The request body with which a worker reports a failed attempt. */
const RUN_FAILURE_SCHEMA = exactObject('RunFailure', {
  description:
    "The fencing token of the worker's lease on the schedule run, and a description of the failure.",
  properties: { token: TOKEN, error: { type: 'string', maxLength: 10_000, default: '' } },
  required: ['token'],
})

/**
 * Returns the HTTP routes with which remote workers lease schedule runs and report results. See
 * docs/guides/scheduling.md.
 */
export function scheduleWorkerRoutes(schedules: SchedulerFacade): readonly HttpRoute[] {
  return bindRoutes('Schedules', SCHEDULER_ROUTE_DOCS, schedules, {
    takeRun,
    renewRun: reportRoute('renew'),
    completeRun: reportRoute('complete'),
    failRun: reportRoute('fail'),
  })
}

/**
 * Leases a run to a worker. If the worker disconnects while it waits, the run is released to other
 * workers.
 */
const takeRun = defineRoute('POST', '/v1/workers/:worker/take', {
  requires: { operation: 'read', type: 'queue', nameParameter: 'worker' },
  parameters: WORKER_PARAMETERS,
  body: TAKE_RUN_REQUEST_SCHEMA,
  responseSchemas: { 200: TAKE_RUN_RESPONSE_SCHEMA },
  longPolls: (body) => body.wait_ms > 0,
  async handle(request, schedules: SchedulerFacade) {
    const { owner, lease_ms: leaseMs, wait_ms: waitMs } = request.body
    const { worker } = request.parameters
    const reply = await requestLease(schedules, request, worker, waitMs, (id) => {
      const work = { kind: 'take', request: { id, worker, owner, leaseMs }, waitMs } as const
      return schedules.submit({ kind: 'work', work }, request)
    })
    if (isRejected(reply)) return schedulerUnavailableProblem(reply)
    if (reply.kind === 'too-many-workers')
      return schedulerProblem(
        'too-many-workers',
        `too many workers named ${worker} are waiting for a schedule run: try again later`,
      )
    if (reply.kind !== 'leased') return jsonResponse(200, { run: null })
    const { run, target } = reply
    return jsonResponse(200, {
      run: {
        run_id: run.id,
        schedule_id: scheduleIdOfRun(run.id),
        scheduled_for: formatRunTime(run.scheduledMs),
        attempt: run.work.attempt,
        token: run.work.token,
        value: target.value ?? null,
        headers: target.headers ?? {},
      },
    })
  },
})

/**
 * Returns null if the client may execute or trigger the schedule's runs, and otherwise an error response. A
 * fencing token alone is not enough, because tokens can be guessed.
 */
async function authorizeRunReport(
  schedules: SchedulerFacade,
  request: HttpRequest,
  id: string,
): Promise<ProblemResponse | null> {
  const { isAllowed } = request
  const writePermission = { operation: 'write', type: 'schedule', name: id } as const
  if (isAllowed(writePermission.operation, writePermission.type, id)) return null
  const lookup = unwrap(await schedules.query({ kind: 'show', id }, request))
  const permission =
    lookup.kind === 'schedule' ? executeRunPermission(lookup.state.schedule.definition.target) : null
  return permission !== null && findMissingPermission(isAllowed, [permission]) === null
    ? null
    : permissionDeniedResponse(request, writePermission)
}

function reportRoute(kind: 'renew' | 'complete' | 'fail') {
  return defineRoute('POST', `/v1/runs/:run_id/${kind}`, {
    requires: 'authentication',
    parameters: RUN_PARAMETERS,
    body: kind === 'fail' ? RUN_FAILURE_SCHEMA : RUN_TOKEN_SCHEMA,
    responseSchemas: { 200: RUN_SCHEMA },
    async handle(request, schedules: SchedulerFacade) {
      const { token, error } = { error: '', ...request.body }
      const runId = request.parameters.run_id
      const denial = await authorizeRunReport(schedules, request, scheduleIdOfRun(runId))
      if (denial !== null) return denial
      const work: WorkCommand = kind === 'fail' ? { kind, runId, token, error } : { kind, runId, token }
      const reply = unwrap(await schedules.submit({ kind: 'work', work }, request))
      if (reply.kind !== 'run')
        return schedulerProblem(
          'run-lost',
          `fencing token ${token} does not hold the lease on schedule run ${runId}: the lease expired or the run has ended`,
        )
      return jsonResponse(200, runJson({ schedule: scheduleIdOfRun(runId), run: reply.run }))
    },
  })
}
