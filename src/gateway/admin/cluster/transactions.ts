import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  exactObject,
  integer,
  nonNegativeInteger,
  nullableInteger,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import { describeBrokers } from '../../../kafka-client/admin/cluster-admin.ts'
import {
  abortHangingTransaction,
  abortTransaction,
  describeTransaction,
  listTransactionsOn,
  type TransactionListing,
} from '../../../kafka-client/admin/transaction-admin.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { AdminContext } from '../admin-route.ts'
import { PAGE_FIELDS, searchQuery, selectPage } from '../name-page.ts'
import { ifAvailable } from './cluster-view.ts'
import { brokerId, brokerIds, PARTITION } from './schemas.ts'

const SAFE = { maximum: Number.MAX_SAFE_INTEGER }
const ID = { id: string('The transactional ID.', { minLength: 1 }) }
const SUMMARY = object('TransactionSummary', {
  properties: {
    ...ID,
    state: string(
      "Kafka's name for the state of the latest transaction, such as `Ongoing` or `CompleteCommit`.",
    ),
    producer_id: integer('The producer ID.'),
    coordinator: brokerId('The ID of the broker that coordinates the transaction.'),
  },
})
const ABORTED = object('TransactionAbort', {
  description: 'The result of an abort.',
  properties: { aborted: boolean('False if no transaction was open.') },
})
const EXAMPLE = { id: 'billing-1', state: 'Ongoing', producer_id: 1004, coordinator: 2 }

const listTransactions = defineRoute('GET', '/v1/transactions', {
  summary: 'List transactions',
  description:
    'Returns the transactional IDs that you may describe, with the state of their latest transactions.',
  example: { response: { transactions: [EXAMPLE], unreachable_brokers: [], total: 1, next: null } },
  requires: 'authentication',
  query: {
    ...searchQuery('transactional IDs'),
    open_for_ms: nonNegativeInteger(
      'Return only transactions that have been open for longer than this, in milliseconds.',
      SAFE,
    ),
  },
  responseSchemas: {
    200: object('Transactions', {
      description: 'One page of transactional IDs.',
      properties: {
        transactions: arrayOf(SUMMARY, 'The transactions, sorted by ID.'),
        unreachable_brokers: brokerIds('The brokers that did not respond. Their transactions are missing.'),
        ...PAGE_FIELDS,
      },
    }),
  },
  async handle({ query }, { cluster }: AdminContext) {
    const filter =
      query.open_for_ms === undefined ? {} : { states: ['Ongoing'], openLongerThanMs: query.open_for_ms }
    const ids = (await describeBrokers(cluster)).brokers
      .filter(({ fenced }) => !fenced)
      .map((each) => each.brokerId)
    const lists = await Promise.all(
      ids.map((id) => ifAvailable(cluster, listTransactionsOn(cluster, id, filter))),
    )
    const byId = new Map(lists.flatMap((list) => list ?? []).map((each) => [each.transactionalId, each]))
    const { items, ...page } = await selectPage(cluster.environment, byId, query)
    return jsonResponse(200, {
      transactions: items.map(summaryOf),
      unreachable_brokers: ids.filter((_, index) => lists[index] === null),
      ...page,
    })
  },
})

const getTransaction = defineRoute('GET', '/v1/transactions/:id', {
  summary: 'Describe a transaction',
  description: 'Returns the producer of a transactional ID, and the partitions of its open transaction.',
  example: {
    parameters: { id: 'billing-1' },
    response: {
      ...EXAMPLE,
      producer_epoch: 7,
      timeout_ms: 60_000,
      started_at_ms: 1_798_113_610_052,
      partitions: [{ topic: 'orders', partition: 0 }],
    },
  },
  requires: { operation: 'describe', type: 'transactional-id', nameParameter: 'id' },
  parameters: ID,
  responseSchemas: {
    200: object('Transaction', {
      description: 'The state of a transactional ID.',
      properties: {
        ...SUMMARY.properties,
        producer_epoch: integer('The producer epoch.'),
        timeout_ms: integer(
          'The time after which the coordinator aborts an open transaction, in milliseconds.',
        ),
        started_at_ms: nullableInteger(
          'When the transaction started, in milliseconds since the Unix epoch, or null.',
        ),
        partitions: arrayOf(
          object('TransactionPartition', { properties: PARTITION }),
          'The partitions of the open transaction, if you may describe their topics.',
        ),
      },
    }),
  },
  async handle({ parameters }, { cluster }: AdminContext) {
    const { producerEpoch, timeoutMs, startMs, partitions, ...listing } = await describeTransaction(
      cluster,
      parameters.id,
    )
    return jsonResponse(200, {
      ...summaryOf(listing),
      producer_epoch: producerEpoch,
      timeout_ms: timeoutMs,
      started_at_ms: startMs,
      partitions,
    })
  },
})

const abortById = defineRoute('POST', '/v1/transactions/:id/abort', {
  summary: 'Abort a transaction',
  description:
    'Aborts the open transaction of a transactional ID. Its producer is fenced and must be restarted.',
  example: { parameters: { id: 'billing-1' }, response: { aborted: true } },
  requires: { operation: 'write', type: 'transactional-id', nameParameter: 'id' },
  parameters: ID,
  responseSchemas: { 200: ABORTED },
  async handle(request, { cluster, backend }: AdminContext) {
    backend.recordChange(request, 'AbortTransaction', [request.parameters.id])
    const { isOpen } = await abortTransaction(cluster, request.parameters.id)
    return jsonResponse(200, { aborted: isOpen })
  },
})

const abortByOffset = defineRoute('POST', '/v1/hanging-transactions/abort', {
  summary: 'Abort a hanging transaction',
  description:
    'Writes an abort marker for a transaction that no coordinator tracks (KIP-664). The cluster health check reports its partition and offset. Requires `read` on the topic, and `alter` or `cluster-action` on the cluster.',
  example: { request: { topic: 'orders', partition: 2, start_offset: 1507 }, response: { aborted: true } },
  requires: 'authentication',
  isSelfAuditing: true,
  *extraPermissions({ isVisible }) {
    if (!isVisible('cluster-action', 'cluster', CLUSTER_RESOURCE_NAME))
      yield { operation: 'alter', type: 'cluster', name: CLUSTER_RESOURCE_NAME }
  },
  body: exactObject('HangingTransaction', {
    properties: {
      ...PARTITION,
      start_offset: nonNegativeInteger('The first offset of the transaction.', SAFE),
    },
  }),
  responseSchemas: { 200: ABORTED },
  async handle(request, { cluster, backend }: AdminContext) {
    const { topic, partition, start_offset: startOffset } = request.body
    if (request.isVisible('read', 'topic', topic))
      backend.recordChange(request, 'AbortHangingTransaction', [`${topic}-${partition}`])
    await abortHangingTransaction(cluster, { topic, partition, startOffset })
    return jsonResponse(200, { aborted: true })
  },
})

export const TRANSACTION_ROUTES = {
  listTransactions,
  getTransaction,
  abortTransaction: abortById,
  abortHangingTransaction: abortByOffset,
}

function summaryOf({ transactionalId, state, producerId, coordinatorId }: TransactionListing) {
  return { id: transactionalId, state, producer_id: producerId, coordinator: coordinatorId }
}
