import type { Owner } from '../../../base/owner.ts'
import { type Fields, fieldProblem, LIMIT_FIELDS, lengthMs } from '../../../base/rate/definition.ts'
import type { Right } from '../../../base/rights.ts'
import type { DenialOf } from '../../../machine/system/service-access.ts'

/** The settings of a namespace of counters, as a user gives them; see docs/guides/counters.md. */
export interface Settings {
  /** Whether sums by time are kept of all its counters. */
  readonly windows?: boolean
  /** The time zone of the days of windows, by its IANA name; UTC if not said. */
  readonly zone?: string
  /** A length such as `30d`: a counter that was not changed for so long is deleted. */
  readonly ttl?: string
  /** A length such as `30d`: what requests add is kept for so long at least, for recounts. */
  readonly history_retention?: string
}

const SECOND_MS = 1_000

const LENGTH_FIELD = {
  isRight: (value: unknown) => secondsOf(value) !== null,
  form: 'be a duration such as 10s, 5m, 1h or 30d, up to 366d',
}
/** Accepted and ignored, so that a client can send back settings as it has read them. */
const READ_ONLY_FIELD = { isRight: (value: unknown) => typeof value === 'string', form: 'be a string' }
const FIELDS: Fields<keyof Settings | 'owner' | 'blocked_reason'> = {
  owner: READ_ONLY_FIELD,
  blocked_reason: READ_ONLY_FIELD,
  windows: { isRight: (value) => typeof value === 'boolean', form: 'be true or false' },
  zone: LIMIT_FIELDS.zone,
  ttl: LENGTH_FIELD,
  history_retention: LENGTH_FIELD,
}

/** The settings that a body describes, or what is wrong with it, for whoever wrote it. */
export function readSettings(body: unknown): Settings | string {
  const problem = fieldProblem(body, FIELDS)
  if (problem !== null) return problem
  const { owner: _, blocked_reason: _reason, ...fields } = body as Record<string, unknown>
  const settings: Settings = fields
  if (settings.zone !== undefined && settings.windows !== true)
    return 'the counter namespace setting "zone" requires "windows" to be enabled, because it sets the day boundaries of time windows'
  return settings
}

/** The permissions that the owner of a namespace's settings needs. Counters do not expire while one is missing. */
export function rightsOfSettings(namespace: string, { ttl }: Settings): readonly Right[] {
  return ttl === undefined ? [] : [{ operation: 'delete', type: 'counter', name: namespace }]
}

/** Returns why the counters of a namespace may not expire, or null. */
export function expiryDenial(
  namespace: string,
  { owner, given }: HeldSettings,
  denialOf: DenialOf,
): string | null {
  return denialOf(owner, given, () => rightsOfSettings(namespace, given))
}

/** The whole seconds of a length of time; null: it is none, or has other parts. */
function secondsOf(value: unknown): number | null {
  const ms = lengthMs(value)
  return ms === null || ms % SECOND_MS !== 0 ? null : ms / SECOND_MS
}

/** The settings of a namespace as its machines say them. */
export interface SaidSettings {
  /** null: it has none any more. */
  readonly given: Settings | null
  /** The number of the change that has made them: the larger one is the newer. */
  readonly revision: number
  /** The time since which the ttl is the same, whole seconds since 1970. */
  readonly ttlSinceS: number
  /** The change since which history is kept without a gap. */
  readonly historyRevision: number
  readonly owner?: Owner | undefined
}

/** The settings of a namespace as its machines keep them. */
export class HeldSettings {
  readonly given: Settings
  readonly revision: number
  readonly ttlSinceS: number
  readonly historyRevision: number
  readonly owner: Owner | undefined
  /** null: counters stay. */
  readonly ttlS: number | null
  /** null: no history is kept. */
  readonly historyS: number | null

  constructor(given: Settings, { revision, ttlSinceS, historyRevision, owner }: Omit<SaidSettings, 'given'>) {
    this.given = given
    this.owner = owner
    this.revision = revision
    this.ttlSinceS = ttlSinceS
    this.historyRevision = historyRevision
    this.ttlS = secondsOf(given.ttl)
    this.historyS = secondsOf(given.history_retention)
  }
}
