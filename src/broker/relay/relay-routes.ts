import { findDuplicates } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { bindRoutes, defineRoute, type RequestOf, resourceAccess } from '../../endpoint/define-route.ts'
import { failWith, ProblemError } from '../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, exactObject, integer, object, string } from '../../endpoint/json-schemas.ts'
import type { LazyRecordHandlers } from '../../gateway/http/lazy-record-handlers.ts'
import { OUTBOX, OUTBOX_PAGE, REPORT } from '../../gateway/http/outbox-status-schemas.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import { outboxJson } from '../../model/broker/outbox-health.ts'
import { BATCH_ROWS_MAX, LOOKUP_ROWS_MAX } from '../../model/formats/outbox-rows.ts'
import { type BuiltInService, loadEndpoints } from '../../state-machine/service/define-service.ts'
import { trimPage } from '../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineListRoute } from '../../state-machine/service/requests/crud-routes.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import {
  APPLIED,
  BATCH_PARAMETERS,
  CLUSTER_ID,
  FAILED_ROW,
  OUTBOX_PARAMETERS,
  ROW,
  ROW_ID,
} from './outbox-schemas.ts'
import { hashRowIds, isRelayService, RegistryClient, relayProblem } from './registry-client.ts'
import type { RowTargets } from './row-validator.ts'

interface RelayDependencies {
  readonly services: readonly BuiltInService[]
  readonly records: LazyRecordHandlers
  readonly environment: Environment
  /** Returns nothing until the broker is ready. */
  metadata(): MetadataNode | undefined
  rowCounts(): { applied: number; failed: number } | undefined
}

/** The cost of looking up a row, as the amount of request data that takes about as long. */
const LOOKUP_BYTES_PER_ROW = 256

const EXAMPLE = { parameters: { outbox: 'outbox-5d1f', batch: 7 } }
const BACKLOG = { waiting: 2, retrying: 0, invalid: 0, in_doubt: 0, oldest_row_age_ms: 15, rejections: [] }
const REPORT_EXAMPLE = { database: 'db:5432/shop', backlog: BACKLOG }
const STATUS = {
  id: 'outbox-5d1f',
  state: 'active',
  batch: 7,
  last_contact_age_ms: 900,
  ...REPORT_EXAMPLE,
  warnings: [],
}
const OUTBOX_EXAMPLE = { parameters: { outbox: STATUS.id }, response: STATUS }
const DOCS = {
  listOutboxes: {
    summary: 'List outboxes',
    description:
      'Returns the outboxes whose transactional ID you may describe, with the last report of their relays.',
    example: { response: { outboxes: [STATUS], next: null } },
  },
  getOutbox: {
    summary: 'Get an outbox',
    description: 'Returns the state of an outbox, with the last report of its relay.',
    example: OUTBOX_EXAMPLE,
  },
  deleteOutbox: {
    summary: 'Delete an outbox',
    description:
      'Forgets an outbox that has no active relay, and which of its rows were applied. If its relay returns, it stops until you run `millrace outbox reset`.',
    example: { ...OUTBOX_EXAMPLE, response: { ...STATUS, state: 'silent', last_contact_age_ms: 86_400_000 } },
  },
  reportOutbox: {
    summary: 'Report the state of an outbox table',
    description:
      'Stores what a relay sees in its table, for operators. It has no effect on the delivery of rows.',
    example: { ...OUTBOX_EXAMPLE, request: REPORT_EXAMPLE },
  },
  lookUpOutboxRows: {
    summary: 'Look up applied outbox rows',
    description:
      'Returns the rows that the cluster remembers as applied. Close the latest batch first, or its rows are omitted.',
    example: {
      ...OUTBOX_EXAMPLE,
      request: { ids: ['17', '18'] },
      response: { applied: ['17'], remembered_from_batch: 5, forgotten_until_ms: 1_790_000_000_000 },
    },
  },
  applyOutboxBatch: {
    summary: 'Apply a batch of outbox rows',
    description:
      'Applies rows and stores their IDs, until a batch with a higher number arrives. Each row needs `write` on its target. A new outbox must close batch 0 first. A batch without rows is a heartbeat. Do not repeat the request. Unless the response lists every row as applied, close the batch to get its final result.',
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

const ACCESS = resourceAccess('transactional-id', 'outbox', {
  parameters: BATCH_PARAMETERS,
  rawJsonFields: [],
})('write')
const outboxAccess = resourceAccess('transactional-id', 'outbox', { parameters: OUTBOX_PARAMETERS })

const listOutboxes = defineListRoute('/v1/outboxes', {
  plural: 'outboxes',
  resourceType: 'transactional-id',
  schema: OUTBOX_PAGE,
  async read(dependencies: RelayDependencies, { prefix, after, limit }, request) {
    const all = await registryOf(dependencies, request).query({ kind: 'list' })
    return trimPage(
      all.filter(({ id }) => id > after && id.startsWith(prefix)),
      limit,
      ({ id }) => id,
    )
  },
  nameOf: ({ id }) => id,
  toJson: outboxJson,
})

const getOutbox = defineRoute('GET', '/v1/outboxes/:outbox', {
  ...outboxAccess('describe'),
  responseSchemas: { 200: OUTBOX },
  async handle(request, dependencies: RelayDependencies) {
    const query = { kind: 'get', outbox: request.parameters.outbox } as const
    return jsonResponse(200, outboxJson(await registryOf(dependencies, request).query(query)))
  },
})

const deleteOutbox = defineRoute('DELETE', '/v1/outboxes/:outbox', {
  ...outboxAccess('write'),
  responseSchemas: { 200: OUTBOX },
  async handle(request, dependencies: RelayDependencies) {
    return jsonResponse(
      200,
      outboxJson(await registryOf(dependencies, request).delete(request.parameters.outbox)),
    )
  },
})

const reportOutbox = defineRoute('PUT', '/v1/outboxes/:outbox/report', {
  ...outboxAccess('write'),
  body: REPORT,
  responseSchemas: { 200: OUTBOX },
  async handle(request, dependencies: RelayDependencies) {
    const command = { kind: 'report', outbox: request.parameters.outbox, report: request.body } as const
    return jsonResponse(200, outboxJson(await registryOf(dependencies, request).submit(command)))
  },
})

const lookUpOutboxRows = defineRoute('POST', '/v1/outboxes/:outbox/lookup', {
  ...outboxAccess('write'),
  isReadOnly: true,
  body: exactObject('OutboxLookup', {
    description: 'The rows to look up.',
    properties: { ids: arrayOf(ROW_ID, 'The IDs of the rows.', { maxItems: LOOKUP_ROWS_MAX }) },
  }),
  responseSchemas: {
    200: object('OutboxLookupResult', {
      description: 'The applied rows, and how far the memory of the cluster reaches back.',
      properties: {
        applied: APPLIED,
        remembered_from_batch: integer('The cluster remembers every row of this batch and later ones.'),
        forgotten_until_ms: integer(
          'The cluster remembers every applied row that was created after this time.',
        ),
      },
    }),
  },
  async handle(request, dependencies: RelayDependencies) {
    const { ids } = request.body
    await request.traffic!.nextSlice(ids.length * LOOKUP_BYTES_PER_ROW)
    const query = { kind: 'lookup', outbox: request.parameters.outbox, hashes: hashRowIds(ids) } as const
    const { found, rememberedFrom, forgottenUntilMs } = await registryOf(dependencies, request).query(query)
    return jsonResponse(200, {
      applied: found.map((index) => ids[index]!),
      remembered_from_batch: rememberedFrom,
      forgotten_until_ms: forgottenUntilMs,
    })
  },
})

const applyOutboxBatch = defineRoute('POST', '/v1/outboxes/:outbox/batches/:batch', {
  ...ACCESS,
  body: exactObject('OutboxBatch', {
    description: 'The rows of one batch.',
    properties: {
      cluster_id: CLUSTER_ID,
      rows: arrayOf(ROW, 'The rows, in order.', { maxItems: BATCH_ROWS_MAX }),
      newest_row_ms: integer(
        "When the newest row was created, in ms since the Unix epoch. Default: the broker's time.",
        {
          minimum: 0,
          maximum: Number.MAX_SAFE_INTEGER,
        },
      ),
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
    const {
      rows,
      cluster_id: clusterId,
      newest_row_ms: newestMs = dependencies.environment.wallMs(),
    } = request.body
    const [repeated] = findDuplicates(rows.map(({ id }) => id))
    if (repeated !== undefined)
      throw httpProblemError('bad-request', `the batch has two rows with the ID ${repeated}`)
    const batch = await openBatch(dependencies, request, clusterId)
    const counts = dependencies.rowCounts() ?? { applied: 0, failed: 0 }
    const { applied, failed } = await batch.apply(rows, newestMs).catch((error) => {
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

/** Returns the HTTP routes of transactional outboxes (ADR 117 and ADR 124). */
export function relayRoutes(dependencies: RelayDependencies): readonly HttpRoute[] {
  if (!dependencies.services.some(isRelayService)) return []
  return bindRoutes('Outbox', DOCS, dependencies, {
    listOutboxes,
    getOutbox,
    deleteOutbox,
    applyOutboxBatch,
    closeOutboxBatch,
    reportOutbox,
    lookUpOutboxRows,
  })
}

function registryOf({ services }: RelayDependencies, request: HttpRequest): RegistryClient {
  return new RegistryClient(services, request)
}

async function openBatch(
  dependencies: RelayDependencies,
  request: RequestOf<typeof BATCH_PARAMETERS>,
  expectedId?: string,
) {
  const { BatchApplier } = await import('./batch-applier.ts')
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
  const registry = registryOf(dependencies, request)
  const targets: RowTargets = {
    kinds: await loadEndpoints(services, 'rowKinds'),
    records: registry.port,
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
  return new BatchApplier(targets, registry, request, { outbox, batch }, environment)
}
