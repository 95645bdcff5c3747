import { findDuplicates } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { bindRoutes, defineRoute, type RequestOf, resourceAccess } from '../../endpoint/define-route.ts'
import { failWith, ProblemError } from '../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, boolean, exactObject, integer, object, string } from '../../endpoint/json-schemas.ts'
import type { LazyRecordHandlers } from '../../gateway/http/lazy-record-handlers.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import { BATCH_ROWS_MAX } from '../../model/formats/outbox-rows.ts'
import { type BuiltInService, loadEndpoints } from '../../state-machine/service/define-service.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { RowTargets } from './row-validator.ts'

interface RelayDependencies {
  readonly services: readonly BuiltInService[]
  readonly records: LazyRecordHandlers
  readonly environment: Environment
  /** Returns nothing until the broker is ready. */
  metadata(): MetadataNode | undefined
  rowCounts(): { applied: number; failed: number } | undefined
}

const PARAMETERS = {
  outbox: string('The ID of the outbox table. ACLs treat it as a transactional ID.', {
    pattern: '^outbox-[\\w-]{1,64}$',
  }),
  batch: integer('The number of the batch.', { minimum: 0, maximum: Number.MAX_SAFE_INTEGER }),
}
const CLUSTER_ID = string(
  'The ID of the cluster to which the outbox belongs. Another cluster rejects the request.',
  {
    maxLength: 100,
  },
)
const ROW_ID = string('An ID that no other row of the outbox has had.', { pattern: '^[\\w.-]{1,32}$' })
const APPLIED = arrayOf(ROW_ID, 'The IDs of the applied rows.')
const NAME = { maxLength: 255 }

const ROW = exactObject('OutboxRow', {
  description: 'A row of an outbox table.',
  properties: {
    id: ROW_ID,
    kind: string('`job`, `counter`, `record` or `webhook`.', NAME),
    target: string('The name of the queue, counter namespace or topic.', NAME),
    body: string('The JSON text of the job, increment, record or event.'),
    ordering_key: string('Rows with the same key are applied in order.', NAME),
  },
  required: ['id', 'kind', 'target', 'body'],
})

const FAILED_ROW = object('FailedOutboxRow', {
  description: 'A row that was rejected.',
  properties: {
    id: ROW_ID,
    error: string('The reason for the rejection.'),
    is_temporary: boolean('Whether the same row can succeed in a later batch.'),
  },
})

const EXAMPLE = { parameters: { outbox: 'outbox-5d1f', batch: 7 } }
const DOCS = {
  applyOutboxBatch: {
    summary: 'Apply a batch of outbox rows',
    description:
      'Applies rows and stores their IDs, until a batch with a higher number arrives. Each row needs `write` on its target. Do not repeat the request. Unless the response lists every row as applied, close the batch to get its final result.',
    example: {
      ...EXAMPLE,
      request: { rows: [{ id: '17', kind: 'counter', target: 'billable', body: '{"name":"acme"}' }] },
      response: { applied: ['17'], failed: [] },
    },
  },
  closeOutboxBatch: {
    summary: 'Close a batch of outbox rows',
    description:
      'Returns the rows of a batch that were applied, and prevents all others from being applied. You can repeat the request. Delete the applied rows before you use a higher batch number.',
    example: { ...EXAMPLE, request: {}, response: { cluster_id: 'q1Sh-9_ISia_zwGINzRvyQ', applied: ['17'] } },
  },
}

const ACCESS = resourceAccess('transactional-id', 'outbox', { parameters: PARAMETERS, rawJsonFields: [] })(
  'write',
)

const applyOutboxBatch = defineRoute('POST', '/v1/outboxes/:outbox/batches/:batch', {
  ...ACCESS,
  body: exactObject('OutboxBatch', {
    description: 'The rows of one batch.',
    properties: {
      cluster_id: CLUSTER_ID,
      rows: arrayOf(ROW, 'The rows, in order.', { maxItems: BATCH_ROWS_MAX }),
    },
    required: ['rows'],
  }),
  responseSchemas: {
    200: object('OutboxBatchResult', {
      description: 'The results of the rows. A row that is in neither list was not tried.',
      properties: { applied: APPLIED, failed: arrayOf(FAILED_ROW, 'The rejected rows.') },
    }),
  },
  async handle(request, dependencies: RelayDependencies) {
    const { rows, cluster_id: clusterId } = request.body
    const [repeated] = findDuplicates(rows.map(({ id }) => id))
    if (repeated !== undefined)
      throw httpProblemError('bad-request', `the batch has two rows with the ID ${repeated}`)
    const batch = await openBatch(dependencies, request, clusterId)
    const counts = dependencies.rowCounts() ?? { applied: 0, failed: 0 }
    const { applied, failed } = await batch.apply(rows).catch((error) => {
      counts.failed += rows.length
      throw error
    })
    counts.applied += applied.length
    counts.failed += failed.length
    return jsonResponse(200, {
      applied,
      failed: failed.map(({ id, error, isTemporary }) => ({ id, error, is_temporary: isTemporary })),
    })
  },
})

const closeOutboxBatch = defineRoute('POST', '/v1/outboxes/:outbox/batches/:batch/close', {
  ...ACCESS,
  body: exactObject('OutboxCluster', {
    description: 'The cluster to which the outbox belongs, if it has used one.',
    properties: { cluster_id: CLUSTER_ID },
    required: [],
  }),
  responseSchemas: {
    200: object('ClosedOutboxBatch', {
      description: 'The final result of the batch.',
      properties: { cluster_id: string('The ID of this cluster.'), applied: APPLIED },
    }),
  },
  async handle(request, dependencies: RelayDependencies) {
    const applied = await (await openBatch(dependencies, request, request.body.cluster_id)).close()
    return jsonResponse(200, { cluster_id: dependencies.metadata()!.image.clusterId, applied })
  },
})

/** Returns the HTTP routes through which `millrace outbox relay` applies rows exactly once (ADR 117). */
export function relayRoutes(dependencies: RelayDependencies): readonly HttpRoute[] {
  if (!dependencies.services.some(isRelayService)) return []
  return bindRoutes('Outbox', DOCS, dependencies, { applyOutboxBatch, closeOutboxBatch })
}

function isRelayService({ name }: BuiltInService): boolean {
  return name === 'relay'
}

async function openBatch(
  dependencies: RelayDependencies,
  request: RequestOf<typeof PARAMETERS>,
  expectedId?: string,
) {
  const { BatchApplier, relayProblem } = await import('./batch-applier.ts')
  const { services, records, environment } = dependencies
  const metadata = dependencies.metadata() ?? failWith(relayProblem('not-ready', 'the broker is starting'))
  const { clusterId } = metadata.image
  if (expectedId !== undefined && expectedId !== clusterId)
    failWith(
      relayProblem(
        'outbox-other-cluster',
        `the outbox belongs to cluster ${expectedId}, but this is cluster ${clusterId}`,
      ),
    )
  let isCurrent: Promise<boolean> | undefined
  const targets: RowTargets = {
    kinds: await loadEndpoints(services, 'rowKinds'),
    records: services.find(isRelayService)!.port as RowTargets['records'],
    async openTopic(name, caller: HttpRequest) {
      // A record for a deleted topic is discarded, even if the name has a new topic (ADR 36).
      isCurrent ??= metadata.barrier.pass()
      if (!(await isCurrent))
        failWith(relayProblem('not-ready', `cannot look up topic ${name}: the controller is unavailable`))
      if (!metadata.image.topics.has(name)) {
        const response = await records.run((handlers) => handlers.ensureTopic(name, caller))
        if (response.status !== 200) throw new ProblemError(response)
      }
      const topic = metadata.image.topics.get(name)
      const config = topic && metadata.topicConfig(topic)
      if (config?.mirror === null) return { topicId: topic!.id, config }
      return failWith(
        relayProblem('not-ready', `topic ${name} ${topic ? 'is a read-only mirror' : 'does not exist'}`),
      )
    },
  }
  const { outbox, batch } = request.parameters
  return new BatchApplier(targets, request, { outbox, batch }, environment)
}
