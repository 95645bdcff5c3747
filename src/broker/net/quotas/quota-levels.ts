import { encodeQuotaEntity, type QuotaEntity, type QuotaEntityType } from './quota-entity.ts'

/** The configured quotas: encoded entity -> quota name -> value. */
export type QuotaTable = ReadonlyMap<string, ReadonlyMap<string, string>>

/** The identity by which a client's quotas are looked up. */
export interface QuotaClient {
  readonly user: string
  readonly clientId: string
}

/**
 * The quotas at one precedence level. `user` or `clientId` is '' if the quota is shared regardless of that
 * field.
 */
interface QuotaLevel extends QuotaClient {
  readonly entity: QuotaEntity
  readonly quotas: ReadonlyMap<string, string>
}

/** The effective quota of a client. `user` and `clientId` identify the clients that share it. */
export interface AppliedQuota extends QuotaClient {
  readonly value: number
  /** The entity for which the quota was configured. */
  readonly entity: QuotaEntity
}

type EntityMatch = 'exact' | 'default' | 'any'

/** The quota levels in order of precedence (KIP-55). */
const LEVELS: readonly (readonly [user: EntityMatch, clientId: EntityMatch])[] = [
  ['exact', 'exact'],
  ['exact', 'default'],
  ['exact', 'any'],
  ['default', 'exact'],
  ['default', 'default'],
  ['default', 'any'],
  ['any', 'exact'],
  ['any', 'default'],
]

/** Returns the precedence levels that have quotas for this client, most specific first. */
export function quotaLevels(table: QuotaTable, client: QuotaClient): readonly QuotaLevel[] {
  const levels: QuotaLevel[] = []
  for (const [user, clientId] of LEVELS) {
    const entity = new Map<QuotaEntityType, string | null>()
    if (user !== 'any') entity.set('user', user === 'exact' ? client.user : null)
    if (clientId !== 'any') entity.set('client-id', clientId === 'exact' ? client.clientId : null)
    const quotas = table.get(encodeQuotaEntity(entity))
    if (quotas !== undefined)
      levels.push({
        entity,
        quotas,
        user: user === 'any' ? '' : client.user,
        clientId: clientId === 'any' ? '' : client.clientId,
      })
  }
  return levels
}

/** Returns the quota `name` from the most specific level that defines it, or null if no level does. */
export function appliedQuota(levels: readonly QuotaLevel[], name: string): AppliedQuota | null {
  for (const { entity, quotas, user, clientId } of levels) {
    const value = quotas.get(name)
    if (value !== undefined) return { value: Number(value), entity, user, clientId }
  }
  return null
}
