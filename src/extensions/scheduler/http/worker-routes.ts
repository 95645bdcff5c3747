import { findMissingPermission } from '../../../security/model/permissions.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { permissionDeniedResponse, recheckAccess } from '../../api/http-problem.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { executeRunPermission } from '../permissions.ts'
import { runJson } from '../run-json.ts'
import { formatRunTime } from '../state/runs/run-record.ts'
import { scheduleIdOfRun } from '../state/runs/run-store.ts'
import type { RunLeaseRequest, WorkCommand } from '../state/runs/worker-commands.ts'
import { schedulerProblem, schedulerUnavailableProblem } from './problems.ts'
import { SCHEDULER_ROUTE_DOCS } from './route-docs.ts'
import { RUN_SCHEMA } from './schedule-schemas.ts'
import type { SchedulerFacade } from './scheduler-facade.ts'
import {
  RUN_FAILURE_SCHEMA,
  RUN_PARAMETERS,
  RUN_TOKEN_SCHEMA,
  TAKE_RUN_REQUEST_SCHEMA,
  TAKE_RUN_RESPONSE_SCHEMA,
  WORKER_PARAMETERS,
} from './worker-schemas.ts'

interface TakeBody {
  readonly owner: string
  readonly lease_ms: number
  readonly wait_ms: number
}

const ID_BYTES = 12
const RUN_ROUTE = {
  group: 'Schedules',
  requires: 'authentication',
  parameters: RUN_PARAMETERS,
} as const

/**
 * Returns the HTTP routes with which remote workers lease schedule runs and report results. See
 * docs/guides/scheduling.md.
 */
export function scheduleWorkerRoutes(schedules: SchedulerFacade): readonly HttpRoute[] {
  return [
    {
      method: 'POST',
      path: '/v1/workers/:worker/take',
      group: 'Schedules',
      requires: { operation: 'read', type: 'group', nameParameter: 'worker' },
      operation: 'takeRun',
      ...SCHEDULER_ROUTE_DOCS.takeRun,
      longPolls: (body) => (body as TakeBody).wait_ms > 0,
      parameters: WORKER_PARAMETERS,
      body: TAKE_RUN_REQUEST_SCHEMA,
      responseSchemas: { 200: TAKE_RUN_RESPONSE_SCHEMA },
      handle: (request) => take(schedules, request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/renew',
      ...RUN_ROUTE,
      operation: 'renewRun',
      ...SCHEDULER_ROUTE_DOCS.renewRun,
      body: RUN_TOKEN_SCHEMA,
      responseSchemas: { 200: RUN_SCHEMA },
      handle: (request) => report(schedules, 'renew', request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/complete',
      ...RUN_ROUTE,
      operation: 'completeRun',
      ...SCHEDULER_ROUTE_DOCS.completeRun,
      body: RUN_TOKEN_SCHEMA,
      responseSchemas: { 200: RUN_SCHEMA },
      handle: (request) => report(schedules, 'complete', request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/fail',
      ...RUN_ROUTE,
      operation: 'failRun',
      ...SCHEDULER_ROUTE_DOCS.failRun,
      body: RUN_FAILURE_SCHEMA,
      responseSchemas: { 200: RUN_SCHEMA },
      handle: (request) => report(schedules, 'fail', request),
    },
  ]
}

/**
 * Leases a run to a worker. If the worker disconnects before the response, the run is released to other
 * workers.
 */
async function take(schedules: SchedulerFacade, request: HttpRequest): Promise<HttpResponse> {
  const { owner, lease_ms: leaseMs, wait_ms: waitMs } = request.body as TakeBody
  const worker = request.parameters['worker']!
  const { environment } = schedules
  if (environment === null) return schedulerUnavailableProblem({ rejected: 'loading' })
  const leaseRequest: RunLeaseRequest = {
    id: environment.randomBytes(ID_BYTES).toString('base64url'),
    worker,
    owner,
    leaseMs,
  }
  const { aborted, principal } = request
  // With the same principal, a forwarded command cannot overtake the one that it withdraws.
  const withdraw = () =>
    void schedules.submit(
      { kind: 'work', work: { kind: 'withdraw', worker, leaseRequestId: leaseRequest.id } },
      { principal },
    )
  // A client with an Idempotency-Key retries to get the response, so its request is not withdrawn.
  if (request.idempotency === undefined) aborted.addEventListener('abort', withdraw)
  const reply = await schedules.submit(
    { kind: 'work', work: { kind: 'take', request: leaseRequest, waitMs } },
    request,
  )
  aborted.removeEventListener('abort', withdraw)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind === 'too-many-workers')
    return schedulerProblem(
      'too-many-workers',
      `too many workers named ${worker} are waiting for a schedule run: try again later`,
    )
  if (reply.kind !== 'leased') return jsonResponse(200, { run: null })
  // The worker may have lost its permission while it waited. The run goes back without using an attempt.
  const denial = recheckAccess(request, { operation: 'read', type: 'group', name: worker })
  if (denial !== null) {
    withdraw()
    return denial
  }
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
}

/**
 * Returns null if the client may execute or trigger the schedule's runs, and otherwise an error response. A
 * fencing token alone is not enough, because tokens can be guessed.
 */
async function authorizeRunReport(
  schedules: SchedulerFacade,
  request: HttpRequest,
  id: string,
): Promise<HttpResponse | null> {
  const { isAllowed } = request
  const writePermission = { operation: 'write', type: 'schedule', name: id } as const
  if (isAllowed(writePermission.operation, writePermission.type, id)) return null
  const lookup = await schedules.query({ kind: 'show', id }, request)
  if (isRejected(lookup)) return schedulerUnavailableProblem(lookup)
  const permission =
    lookup.kind === 'schedule' ? executeRunPermission(lookup.state.schedule.definition.target) : null
  return permission !== null && findMissingPermission(isAllowed, [permission]) === null
    ? null
    : permissionDeniedResponse(request, writePermission)
}

async function report(
  schedules: SchedulerFacade,
  kind: 'renew' | 'complete' | 'fail',
  request: HttpRequest,
): Promise<HttpResponse> {
  const { token, error = '' } = request.body as { readonly token: number; readonly error?: string }
  const runId = request.parameters['run_id']!
  const denial = await authorizeRunReport(schedules, request, scheduleIdOfRun(runId))
  if (denial !== null) return denial
  const work: WorkCommand = kind === 'fail' ? { kind, runId, token, error } : { kind, runId, token }
  const reply = await schedules.submit({ kind: 'work', work }, request)
  if (isRejected(reply)) return schedulerUnavailableProblem(reply)
  if (reply.kind !== 'run')
    return schedulerProblem(
      'run-lost',
      `fencing token ${token} does not hold the lease on schedule run ${runId}: the lease expired or the run has ended`,
    )
  return jsonResponse(200, runJson({ schedule: scheduleIdOfRun(runId), run: reply.run }))
}
