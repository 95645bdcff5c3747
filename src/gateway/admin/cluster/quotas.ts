import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  exactObject,
  type JsonOf,
  nullableNumber,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import { alterQuotas, describeQuotas } from '../../../kafka-client/admin/quota-admin.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { AdminContext } from '../admin-route.ts'
import { PAGE_FIELDS, searchQuery, selectPage } from '../name-page.ts'
import { onCluster } from './schemas.ts'

const entityName = (noun: string) =>
  string(`The ${noun}. An empty string selects the default for every ${noun}.`, { maxLength: 16_383 })
const ENTITY = { user: entityName('user'), client_id: entityName('client ID'), ip: entityName('IP address') }

const VALUES = {
  producer_byte_rate: nullableNumber('Produced bytes per second, on each broker.'),
  consumer_byte_rate: nullableNumber('Consumed bytes per second, on each broker.'),
  cluster_producer_byte_rate: nullableNumber('Produced bytes per second, on all brokers combined.'),
  cluster_consumer_byte_rate: nullableNumber('Consumed bytes per second, on all brokers combined.'),
  request_percentage: nullableNumber("The share of a broker's request handling time, in percent."),
  controller_mutation_rate: nullableNumber('Created or deleted partitions per second.'),
  connection_creation_rate: nullableNumber(
    'New connections per second. This is the only quota for an IP address.',
  ),
}

const QUOTA = exactObject('ClientQuota', {
  description: 'Quota values, and the clients that they apply to.',
  properties: {
    entity: exactObject('QuotaEntity', {
      description: 'A user, a client ID, both, or an IP address.',
      properties: ENTITY,
      required: [],
    }),
    values: exactObject('QuotaValues', {
      description: 'The limits. In a change, null removes a limit.',
      properties: VALUES,
      required: [],
    }),
  },
})
const EXAMPLE = { entity: { client_id: 'loader' }, values: { producer_byte_rate: 1_048_576 } }

const listQuotas = defineRoute('GET', '/v1/quotas', {
  summary: 'List client quotas',
  description: 'Returns the quotas of users, client IDs and IP addresses.',
  example: { response: { quotas: [EXAMPLE], total: 1, next: null } },
  ...onCluster('describe-configs'),
  query: searchQuery('quota entities'),
  responseSchemas: {
    200: object('ClientQuotas', {
      description: 'One page of quotas.',
      properties: { quotas: arrayOf(QUOTA, 'The quotas, sorted by entity.'), ...PAGE_FIELDS },
    }),
  },
  async handle({ query }, { cluster }: AdminContext) {
    const byName = new Map(
      (await describeQuotas(cluster)).map((each) => [JSON.stringify([...each.names]), each]),
    )
    const { items, ...page } = await selectPage(cluster.environment, byName, query)
    const quotas = items.map((each) => ({
      entity: Object.fromEntries(
        Array.from(each.names, ([type, name]) => [type.replace('-', '_'), name ?? '']),
      ),
      values: Object.fromEntries(each.quotas),
    }))
    return jsonResponse(200, { quotas, ...page })
  },
})

const setQuota = defineRoute('POST', '/v1/quotas', {
  summary: 'Set client quotas',
  description:
    'Changes the limits of one entity atomically, and returns the change. Limits that you omit stay as they are.',
  example: { request: EXAMPLE, response: EXAMPLE },
  ...onCluster('alter-configs'),
  body: QUOTA,
  responseSchemas: { 200: QUOTA },
  handle: ({ body }, { cluster }: AdminContext) => change(cluster, body),
})

const NO_LIMITS = Object.fromEntries(Object.keys(VALUES).map((key) => [key, null]))

const deleteQuota = defineRoute('DELETE', '/v1/quotas', {
  summary: 'Delete client quotas',
  description:
    'Removes all limits of one entity, and returns the change. Succeeds even if the entity has none.',
  example: { response: { ...EXAMPLE, values: NO_LIMITS } },
  ...onCluster('alter-configs'),
  query: ENTITY,
  responseSchemas: { 200: QUOTA },
  handle: ({ query }, { cluster }: AdminContext) => change(cluster, { entity: query, values: NO_LIMITS }),
})

export const QUOTA_ROUTES = { listQuotas, setQuota, deleteQuota }

async function change(cluster: Cluster, quota: JsonOf<typeof QUOTA>) {
  const names = new Map(
    Object.entries(quota.entity).map(([type, name]) => [type.replace('_', '-'), name || null]),
  )
  await alterQuotas(cluster, names, new Map(Object.entries(quota.values)))
  return jsonResponse(200, quota)
}
