import { missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'

/**
 * A quota entity, as a map from entity type (user, client-id or ip) to name. A null name selects the default
 * entity.
 */
type QuotaEntityNames = ReadonlyMap<string, string | null>

/** A quota entity and its configured quota values. */
interface EntityQuotas {
  readonly names: QuotaEntityNames
  readonly quotas: ReadonlyMap<string, number>
}

/**
 * Returns all configured client quotas.
 * @throws KafkaError if the request fails
 */
export async function describeQuotas(cluster: Cluster): Promise<EntityQuotas[]> {
  const response = await cluster.withRetries({}, () =>
    cluster.sendToAny('DescribeClientQuotas', { components: [], strict: false }),
  )
  throwOnError(response.errorCode, 'list quotas', response.errorMessage)
  return (response.entries ?? []).map(({ entity, values }) => ({
    names: new Map(entity.map(({ entityType, entityName }) => [entityType, entityName])),
    quotas: new Map(values.map(({ key, value }) => [key, value])),
  }))
}

/**
 * Changes an entity's quotas atomically. A null value removes a quota.
 * @throws KafkaError if the request fails
 */
export async function alterQuotas(
  cluster: Cluster,
  names: QuotaEntityNames,
  quotas: ReadonlyMap<string, number | null>,
  options: { validateOnly?: boolean } = {},
): Promise<void> {
  const entity = Array.from(names, ([entityType, entityName]) => ({ entityType, entityName }))
  const ops = Array.from(quotas, ([key, value]) => ({ key, value: value ?? 0, remove: value === null }))
  const body = { entries: [{ entity, ops }], validateOnly: options.validateOnly === true }
  await cluster.withRetries({}, async () => {
    const [result] = (await cluster.sendToController('AlterClientQuotas', body)).entries
    if (result === undefined) throw missingEntryError('the result of the quota change')
    throwOnError(result.errorCode, 'change quotas', result.errorMessage)
  })
}
