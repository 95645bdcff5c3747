/** The quota entity types, in canonical order. */
const ENTITY_TYPES = ['user', 'client-id', 'ip'] as const
export type QuotaEntityType = (typeof ENTITY_TYPES)[number]

/**
 * The clients that a quota applies to (KIP-546): a user, a client id, both, or an IP address. A null name is
 * the default entity of its type.
 */
export type QuotaEntity = ReadonlyMap<QuotaEntityType, string | null>

export function isQuotaEntityType(kind: string): kind is QuotaEntityType {
  return (ENTITY_TYPES as readonly string[]).includes(kind)
}

/** Returns the canonical string under which the cluster metadata stores an entity's quotas. */
export function encodeQuotaEntity(entity: QuotaEntity): string {
  return JSON.stringify(
    ENTITY_TYPES.filter((kind) => entity.has(kind)).map((kind) => [kind, entity.get(kind)]),
  )
}

export function decodeQuotaEntity(text: string): QuotaEntity {
  return new Map(JSON.parse(text) as [QuotaEntityType, string | null][])
}
