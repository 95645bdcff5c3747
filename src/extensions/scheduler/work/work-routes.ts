import { notAllowed, revokedAccess } from '../../../base/http-problem.ts'
import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../../base/http-route.ts'
import { lackingOf } from '../../../base/rights.ts'
import { isRefused } from '../../../machine/answers.ts'
import { problem, refusedProblem } from '../problem.ts'
import { rightToWork } from '../rights.ts'
import { DOCS } from '../route-docs.ts'
import { runBody } from '../run-body.ts'
import { scheduleOf } from '../run-book.ts'
import { timeText } from '../run-record.ts'
import type { Schedules } from '../schedules.ts'
import { RUN } from '../shapes.ts'
import { FAILED_RUN, HELD_RUN, RUN_PARAMETERS, TAKE, TAKEN, WORKER_PARAMETERS } from './shapes.ts'
import type { Ask, WorkCommand } from './work-command.ts'

interface TakeBody {
  readonly owner: string
  readonly lease_ms: number
  readonly wait_ms: number
}

const ID_BYTES = 12
const OF_RUN = {
  group: 'Schedules',
  needs: 'admission',
  parameters: RUN_PARAMETERS,
} as const

/** The HTTP routes of workers, who may be on any machine; see docs/guides/scheduling.md. */
export function workRoutes(schedules: Schedules): readonly HttpRoute[] {
  return [
    {
      method: 'POST',
      path: '/v1/workers/:worker/take',
      group: 'Schedules',
      needs: { operation: 'read', type: 'group', by: 'worker' },
      operation: 'takeRun',
      ...DOCS.takeRun,
      waits: (body) => (body as TakeBody).wait_ms > 0,
      parameters: WORKER_PARAMETERS,
      body: TAKE,
      answers: { 200: TAKEN },
      handle: (request) => take(schedules, request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/renew',
      ...OF_RUN,
      operation: 'renewRun',
      ...DOCS.renewRun,
      body: HELD_RUN,
      answers: { 200: RUN },
      handle: (request) => report(schedules, 'renew', request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/complete',
      ...OF_RUN,
      operation: 'completeRun',
      ...DOCS.completeRun,
      body: HELD_RUN,
      answers: { 200: RUN },
      handle: (request) => report(schedules, 'complete', request),
    },
    {
      method: 'POST',
      path: '/v1/runs/:run_id/fail',
      ...OF_RUN,
      operation: 'failRun',
      ...DOCS.failRun,
      body: FAILED_RUN,
      answers: { 200: RUN },
      handle: (request) => report(schedules, 'fail', request),
    },
  ]
}

/** Gives a run to a worker. Where the worker goes meanwhile, others get it. */
async function take(schedules: Schedules, request: HttpRequest): Promise<HttpAnswer> {
  const { owner, lease_ms: leaseMs, wait_ms: waitMs } = request.body as TakeBody
  const worker = request.parameters['worker']!
  const { environment } = schedules
  if (environment === null) return refusedProblem({ refused: 'loading' })
  const ask: Ask = { id: environment.randomBytes(ID_BYTES).toString('base64url'), worker, owner, leaseMs }
  const { aborted, principal } = request
  // With the same principal, a forwarded command cannot overtake the one that it withdraws.
  const leave = () =>
    void schedules.submit({ kind: 'work', work: { kind: 'leave', worker, askId: ask.id } }, { principal })
  // A client with an Idempotency-Key comes back for the answer.
  if (request.idempotency === undefined) aborted.addEventListener('abort', leave)
  const reply = await schedules.submit({ kind: 'work', work: { kind: 'take', ask, waitMs } }, request)
  aborted.removeEventListener('abort', leave)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind === 'too-many-workers')
    return problem(
      'too-many-workers',
      `too many workers named ${worker} are waiting for a schedule run: try again later`,
    )
  if (reply.kind !== 'taken') return jsonAnswer(200, { run: null })
  // The worker may have lost its permission while it waited. The run goes back without using an attempt.
  const denial = revokedAccess(request, { operation: 'read', type: 'group', name: worker })
  if (denial !== null) {
    leave()
    return denial
  }
  const { run, target } = reply
  return jsonAnswer(200, {
    run: {
      run_id: run.id,
      schedule_id: scheduleOf(run.id),
      scheduled_for: timeText(run.forMs),
      attempt: run.work.attempt,
      token: run.work.token,
      value: target.value ?? null,
      headers: target.headers ?? {},
    },
  })
}

/** The answer to whoever may neither do the runs of a schedule nor have it run: tokens can be guessed. null: it may. */
async function workRefusal(
  schedules: Schedules,
  request: HttpRequest,
  id: string,
): Promise<HttpAnswer | null> {
  const { may } = request
  const running = { operation: 'write', type: 'schedule', name: id } as const
  if (may(running.operation, running.type, id)) return null
  const shown = await schedules.query({ kind: 'show', id }, request)
  if (isRefused(shown)) return refusedProblem(shown)
  const right = shown.kind === 'schedule' ? rightToWork(shown.state.schedule.definition.target) : null
  return right !== null && lackingOf(may, [right]) === null ? null : notAllowed(request, running)
}

async function report(
  schedules: Schedules,
  kind: 'renew' | 'complete' | 'fail',
  request: HttpRequest,
): Promise<HttpAnswer> {
  const { token, error = '' } = request.body as { readonly token: number; readonly error?: string }
  const runId = request.parameters['run_id']!
  const refusal = await workRefusal(schedules, request, scheduleOf(runId))
  if (refusal !== null) return refusal
  const work: WorkCommand = kind === 'fail' ? { kind, runId, token, error } : { kind, runId, token }
  const reply = await schedules.submit({ kind: 'work', work }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  if (reply.kind !== 'run')
    return problem(
      'run-lost',
      `fencing token ${token} does not hold the lease on schedule run ${runId}: the lease expired or the run has ended`,
    )
  return jsonAnswer(200, runBody({ schedule: scheduleOf(runId), run: reply.run }))
}
