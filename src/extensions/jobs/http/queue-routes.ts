import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, resourceAccess } from '../../../endpoint/define-route.ts'
import type { HttpRoute } from '../../../endpoint/http-route.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import { queueOwnerPermissions } from '../queue-settings.ts'
import type { QueueState } from '../state/job-commands.ts'
import { JOB_ROUTE_DOCS } from './job-route-docs.ts'
import type { QueueFacade } from './queue-facade.ts'
import { QUEUE_NAME, QUEUE_PAGE_SCHEMA, QUEUE_SCHEMA, QUEUE_SETTINGS_SCHEMA } from './queue-schemas.ts'

/** Returns the HTTP routes that manage job queues. */
export function queueRoutes(queues: QueueFacade): readonly HttpRoute[] {
  return bindRoutes('Jobs', JOB_ROUTE_DOCS, queues, {
    listQueues,
    getQueue: crud.get,
    putQueue: { ...crud.put, isBodyOptional: true },
    deleteQueue: crud.delete,
  })
}

const listQueues = defineListRoute('/v1/queues', {
  plural: 'queues',
  resourceType: 'queue',
  schema: QUEUE_PAGE_SCHEMA,
  async read(queues: QueueFacade, page, request) {
    const { states, hasMore } = await queues.query({ kind: 'list-queues', page }, 'queues', request)
    return { items: states, next: hasMore ? states.at(-1)!.name : null }
  },
  nameOf: ({ name }) => name,
  toJson: queueJson,
})

const access = resourceAccess('queue', 'queue', { parameters: { queue: QUEUE_NAME }, rawJsonFields: [] })

const crud = defineCrudRoutes('/v1/queues/:queue', {
  access,
  body: QUEUE_SETTINGS_SCHEMA,
  schema: QUEUE_SCHEMA,
  async read(request, queues: QueueFacade) {
    const { state } = await queues.query({ kind: 'show-queue', ...request.parameters }, 'queue', request)
    // The version does not cover the counts.
    return { json: queueJson(state), version: state.version, isAlwaysSent: true }
  },
  async save(request, queues) {
    const { queue } = request.parameters
    const { name: _name, counts: _counts, owner: _owner, blocked_reason: _reason, ...settings } = request.body
    const owner = queues.port.authorize(request, queueOwnerPermissions({ name: queue, settings }))
    const command = { kind: 'put-queue', queue, settings, owner, ...parseVersionCondition(request) } as const
    const { state, isNew } = await queues.submit(command, 'queue', request)
    return { json: queueJson(state), version: state.version, isNew }
  },
  async remove(request, queues) {
    const command = {
      kind: 'delete-queue',
      ...request.parameters,
      ...parseVersionCondition(request),
    } as const
    return queueJson((await queues.submit(command, 'queue', request)).state)
  },
})

function queueJson({ name, settings, counts, owner, denial }: QueueState) {
  return { name, ...settings, counts, ...ownershipFields(owner, denial) }
}
