import { LIMIT_FIELDS, validateFields, validateLimitDefinition } from '../../../base/rate/limit-definition.ts'
import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { enumOf } from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import { type QueueSettings, queueOwnerPermissions, toLimitDefinition } from '../queue-settings.ts'
import type { QueueActivity, QueueState } from '../state/job-commands.ts'
import { RATE_SCOPES } from '../state/limits/rate-usage.ts'
import { formatTime } from './job-json.ts'
import { JOB_ROUTE_DOCS } from './job-route-docs.ts'
import { jobProblem } from './problems.ts'
import { type QueuePort, queryAllQueues, queryQueue, submitToQueue } from './queue-requests.ts'
import {
  QUEUE_ACTIVITY_SCHEMA,
  QUEUE_NAME,
  QUEUE_PAGE_SCHEMA,
  QUEUE_SCHEMA,
  QUEUE_SETTINGS_SCHEMA,
} from './queue-schemas.ts'

/** Returns the HTTP routes that manage job queues. */
export function queueRoutes(port: QueuePort): readonly HttpRoute[] {
  return bindRoutes('Jobs', JOB_ROUTE_DOCS, port, {
    listQueues,
    getQueue: crud.get,
    getQueueActivity,
    putQueue: { ...crud.put, isBodyOptional: true },
    patchQueue: { ...crud.patch, isBodyOptional: true },
    deleteQueue: crud.delete,
    pauseQueue: pauseRoute('pause'),
    resumeQueue: pauseRoute('resume'),
  })
}

const listQueues = defineListRoute('/v1/queues', {
  plural: 'queues',
  resourceType: 'queue',
  schema: QUEUE_PAGE_SCHEMA,
  only: enumOf(
    ['failing'],
    '`failing` returns only queues that are stalled, or have jobs that failed in the last hour.',
  ),
  read: (port: QueuePort, page, request, only) =>
    queryAllQueues(port, { kind: 'list-queues', page, only }, request),
  nameOf: ({ name }) => name,
  toJson: queueJson,
})

const access = resourceAccess('queue', 'queue', { parameters: { queue: QUEUE_NAME }, rawJsonFields: [] })

const crud = defineCrudRoutes('/v1/queues/:queue', {
  access,
  body: QUEUE_SETTINGS_SCHEMA,
  changesTitle: 'QueueChanges',
  schema: QUEUE_SCHEMA,
  async read(request, port: QueuePort) {
    const { state } = await queryQueue(port, { kind: 'show-queue', ...request.parameters }, 'queue', request)
    const ownership = { field: 'dead_letter', owner: state.owner }
    // The version does not cover the counts.
    return { json: queueJson(state), version: state.version, ownership, isAlwaysSent: true }
  },
  async save(request, port, kept) {
    const { queue } = request.parameters
    const {
      name: _name,
      counts: _counts,
      status: _status,
      owner: _owner,
      blocked_reason: _reason,
      ...settings
    } = request.body
    validateRateLimits(settings)
    const owner = kept
      ? kept.owner
      : port.authorize(request, queueOwnerPermissions({ name: queue, settings }))
    const command = { kind: 'put-queue', queue, settings, owner, ...parseVersionCondition(request) } as const
    const { state, isNew } = await submitToQueue(port, command, 'queue', request)
    return { json: queueJson(state), version: state.version, isNew }
  },
  async remove(request, port) {
    const command = {
      kind: 'delete-queue',
      ...request.parameters,
      ...parseVersionCondition(request),
    } as const
    return queueJson((await submitToQueue(port, command, 'queue', request)).state)
  },
})

const getQueueActivity = defineRoute('GET', '/v1/queues/:queue/activity', {
  ...access('describe'),
  responseSchemas: { 200: QUEUE_ACTIVITY_SCHEMA },
  async handle(request, port: QueuePort) {
    const reply = await queryQueue(
      port,
      { kind: 'show-activity', ...request.parameters },
      'activity',
      request,
    )
    return jsonResponse(200, activityJson(reply.activity))
  },
})

function pauseRoute(action: 'pause' | 'resume') {
  return defineRoute('POST', `/v1/queues/:queue/${action}`, {
    ...access('alter'),
    responseSchemas: { 200: QUEUE_SCHEMA },
    async handle(request, port: QueuePort) {
      const command = { kind: 'pause-queue', ...request.parameters, isPaused: action === 'pause' } as const
      return jsonResponse(200, queueJson((await submitToQueue(port, command, 'queue', request)).state))
    },
  })
}

/** Ends the request if the rate limiter would reject one of a queue's rate limits. */
function validateRateLimits(settings: QueueSettings): void {
  for (const scope of RATE_SCOPES) {
    const definition = settings[scope] && toLimitDefinition(settings[scope])
    const error =
      definition && (validateFields(definition, LIMIT_FIELDS) ?? validateLimitDefinition(definition))
    if (error) failWith(jobProblem('bad-request', `in ${scope}, ${error}`))
  }
}

function queueJson({ name, settings, counts, status, owner, denial }: QueueState) {
  const { isPaused: paused, workerCount: workers, oldestWaitingMs, isStalled: stalled } = status
  return {
    name,
    ...settings,
    counts,
    status: {
      paused,
      workers,
      oldest_waiting_ms: oldestWaitingMs,
      unhandled: status.unhandledCount,
      stalled,
      recently_failed: status.recentlyFailedCount,
    },
    ...ownershipFields(owner, denial),
  }
}

function activityJson({ workers, names, minutes }: QueueActivity) {
  return {
    workers: workers.map((worker) => ({
      owner: worker.owner,
      running: worker.runningCount,
      longest_running_ms: worker.longestRunningMs,
      polling: worker.isPolling,
      missing_handlers: worker.missingHandlers,
    })),
    names,
    history: minutes.map(({ startMs, started, waitMsSum, waitMsMax, ...counts }) => ({
      started_at: formatTime(startMs),
      ...counts,
      wait_mean_ms: started === 0 ? null : Math.round(Math.min(waitMsSum / started, waitMsMax)),
      wait_max_ms: started === 0 ? null : Math.round(waitMsMax),
    })),
  }
}
