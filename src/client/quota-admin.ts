import { BadAnswerError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'

/** The clients that have quotas: names by their kind (user, client-id, ip); null stands for all that have none of their own. */
type QuotaNames = ReadonlyMap<string, string | null>

/** The quotas that some clients have, by name. */
interface GivenQuotas {
  readonly names: QuotaNames
  readonly quotas: ReadonlyMap<string, number>
}

/** All quotas that were given. Throws KafkaError. */
export async function describeQuotas(cluster: Cluster): Promise<GivenQuotas[]> {
  const answer = await cluster.retrying({}, () =>
    cluster.any('DescribeClientQuotas', { components: [], strict: false }),
  )
  throwOnError(answer.errorCode, 'list quotas', answer.errorMessage)
  return (answer.entries ?? []).map(({ entity, values }) => ({
    names: new Map(entity.map(({ entityType, entityName }) => [entityType, entityName])),
    quotas: new Map(values.map(({ key, value }) => [key, value])),
  }))
}

/** Gives quotas to clients, or takes them back (null), all or none. Throws KafkaError. */
export async function alterQuotas(
  cluster: Cluster,
  names: QuotaNames,
  quotas: ReadonlyMap<string, number | null>,
  options: { validateOnly?: boolean } = {},
): Promise<void> {
  const entity = Array.from(names, ([entityType, entityName]) => ({ entityType, entityName }))
  const ops = Array.from(quotas, ([key, value]) => ({ key, value: value ?? 0, remove: value === null }))
  const body = { entries: [{ entity, ops }], validateOnly: options.validateOnly === true }
  await cluster.retrying({}, async () => {
    const [result] = (await cluster.controller('AlterClientQuotas', body)).entries
    if (result === undefined)
      throw new BadAnswerError("the broker's response is missing the result of the quota change")
    throwOnError(result.errorCode, 'change quotas', result.errorMessage)
  })
}
