import { parseLimitDurationMs } from '../../../../base/rate/limit-definition.ts'
import { ambiguousZoneError, isTimeZone } from '../../../../base/time-zone.ts'
import {
  boolean,
  duration,
  type JsonOf,
  ownershipProperties,
  string,
} from '../../../../endpoint/json-schemas.ts'
import type { Owner } from '../../../../model/security/owner.ts'
import type { Permission } from '../../../../model/security/permissions.ts'
import type { DenialOf } from '../../../../state-machine/service/service-access.ts'

const DURATION_REQUIREMENT = 'be a duration such as 10s, 5m, 1h or 30d, in whole seconds and up to 366d'

export const NAMESPACE_SETTINGS_SCHEMA = {
  type: 'object',
  properties: {
    windows: boolean(
      'If true, totals for recent time windows, such as the last 5 minutes, are tracked for every counter in the namespace, starting with its first increment.',
    ),
    zone: string('The IANA time zone for day boundaries in the time windows of counters. Default: UTC.'),
    ttl: duration('Counters that have not changed for this duration, such as `30d`, are deleted.'),
    ...ownershipProperties('expiry'),
  },
  title: 'CounterSettings',
  description: 'The settings of a counter namespace.',
} as const

/** The user-provided settings of a counter namespace; see docs/guides/counters.md. */
export type NamespaceSettings = Omit<JsonOf<typeof NAMESPACE_SETTINGS_SCHEMA>, 'owner' | 'blocked_reason'>

const SECOND_MS = 1_000

/**
 * Returns the settings in a request body, or an error message. Read-only fields are ignored, so that a client can
 * send back settings as it has read them.
 */
export function parseNamespaceSettings(
  body: JsonOf<typeof NAMESPACE_SETTINGS_SCHEMA>,
): NamespaceSettings | string {
  const { owner: _, blocked_reason: _reason, ...settings } = body
  if ('ttl' in settings && parseSeconds(settings.ttl) === null) return `ttl must ${DURATION_REQUIREMENT}`
  if (settings.zone !== undefined && !isTimeZone(settings.zone))
    return 'zone must be an IANA time zone name, such as Europe/Berlin'
  if (settings.zone !== undefined && settings.windows !== true)
    return 'the counter namespace setting "zone" requires "windows" to be enabled, because it sets the day boundaries of time windows'
  return ambiguousZoneError(settings.zone) ?? settings
}

/**
 * Returns the permissions that the owner of a namespace's settings needs. Idle counters do not expire while a
 * permission is missing.
 */
export function settingsPermissions(namespace: string, { ttl }: NamespaceSettings): readonly Permission[] {
  return ttl === undefined ? [] : [{ operation: 'delete', type: 'counter', name: namespace }]
}

/**
 * Returns why the owner of a namespace's settings is not authorized to delete its idle counters, or null if
 * expiry is allowed.
 */
export function expiryDenial(
  namespace: string,
  { owner, config }: ActiveSettings,
  denialOf: DenialOf,
): string | null {
  return denialOf(owner, config, () => settingsPermissions(namespace, config))
}

/**
 * Parses a duration such as `5m` into seconds. Returns null if it is invalid or has a fraction of a second.
 */
function parseSeconds(value: unknown): number | null {
  const ms = parseLimitDurationMs(value)
  return ms === null || ms % SECOND_MS !== 0 ? null : ms / SECOND_MS
}

/** The settings of a counter namespace, as stored in a log event. */
export interface SettingsRecord {
  /** The user-provided settings, or null if they were deleted. */
  readonly config: NamespaceSettings | null
  /** The sequence number of this settings change. Higher is newer. */
  readonly revision: number
  /** The time at which the TTL setting last changed, in Unix seconds. */
  readonly ttlSinceS: number
  readonly owner?: Owner | undefined
}

/** The in-memory settings of a counter namespace, with the TTL parsed into seconds. */
export interface ActiveSettings extends SettingsRecord {
  readonly config: NamespaceSettings
  /** The idle time in seconds after which a counter is deleted, or null for no limit. */
  readonly ttlS: number | null
}

/** Returns the in-memory form of stored namespace settings, or null if the record deletes them. */
export function activateSettings(record: SettingsRecord): ActiveSettings | null {
  const { revision, ttlSinceS, owner } = record
  if (record.config === null) return null
  // Drop settings of other releases, which the API would reject when a client sends them back.
  const config: NamespaceSettings = Object.fromEntries(
    Object.entries(record.config).filter(([name]) => name in NAMESPACE_SETTINGS_SCHEMA.properties),
  )
  return { config, revision, ttlSinceS, owner, ttlS: parseSeconds(config.ttl) }
}
