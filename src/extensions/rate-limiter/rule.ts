import {
  algorithmOf,
  type Fields,
  fieldProblem,
  KEYS_DEFAULT,
  LIMIT_FIELDS,
  type LimitDefinition,
  lengthMs,
  limitProblem,
  meterOf,
  oneOf,
  windowMsOf,
} from '../../base/rate/definition.ts'
import type { KeyedLimit } from '../../base/rate/keyed-limit.ts'
import type { Meter } from '../../base/rate/meter.ts'
import { WindowMeter } from '../../base/rate/window-meter.ts'
import type { Right } from '../../base/rights.ts'
import { COUNTERS_NAME, IMPORTED_FIELDS, type ImportedDescriptor } from './envoy/imported-rule.ts'

/** A limit with a name, and whom it concerns; see docs/guides/rate-limiting.md. */
export interface Rule extends LimitDefinition {
  readonly name: string
  /** Descriptors that it counts, by key: texts in which `*` stands for anything. Each text that a `*` stands for is counted apart. */
  readonly match?: Readonly<Record<string, string>>
  /** Limits that do not count the descriptors that this one counts: it stands in for them. */
  readonly replaces?: readonly string[]
  /** The share of the limit that checks of a priority can use up; those of others can use all of it. */
  readonly shares?: Readonly<Record<string, number>>
  /** Counts what it would refuse, and refuses nothing. */
  readonly shadow?: boolean
  /** The topic that is told whom it refuses, or nearly. */
  readonly events?: string
  /** The answer where the limiter can't be asked; `allow` if not said. */
  readonly on_error?: 'allow' | 'deny'
  /** The one who decides: the leader of its partition (`strict`, if not said), or the broker that is asked, within what it was given or by what it knows. */
  readonly mode?: (typeof MODES)[number]
  /** The length within which a broker that decides itself tells the leader what it has let pass. */
  readonly sync?: string
  /** Set by `limit import`: the Envoy descriptor that this limit applies to. */
  readonly envoy?: ImportedDescriptor
}

export const MODES = ['strict', 'leased', 'eventual'] as const
const WINDOW_MS_MAX = 366 * 86_400_000
const SYNC_MS_MIN = 10
const SYNC_MS_MAX = 10_000
const SYNC_MS_DEFAULT = 100
/** The share that `sync` may be of the time in which a limit comes back: what is told late comes back late. */
const SYNC_SHARE_MAX = 0.1

/** The most parts of a rule's `match` and `shares`, and of a check's `descriptor`. */
export const ENTRIES_MAX = 16
export const TEXT_LENGTH_MAX = 256
/** Begins with a letter or digit, so that no name means anything to JavaScript, and can stand in a path and a header as it is. */
export const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$/
/** The path beside those of limits. */
const WATCH = 'watch'
export const NAME_FORM =
  'have 1 to 100 letters, digits, dots, hyphens or underscores and start with a letter or digit'

export function isName(value: unknown): value is string {
  return typeof value === 'string' && NAME.test(value)
}

/** Whether a text is one that is counted by, or part of one. */
export function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= TEXT_LENGTH_MAX
}

/** Whether this is an object with names for keys, whose values are all right. */
export function isRecordOf(value: unknown, isRight: (value: unknown) => boolean): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const entries = Object.entries(value)
  return entries.length <= ENTRIES_MAX && entries.every(([name, entry]) => isName(name) && isRight(entry))
}

const RULE_FIELDS: Fields<keyof Rule> = {
  ...LIMIT_FIELDS,
  name: { isRight: isName, form: NAME_FORM },
  envoy: IMPORTED_FIELDS.envoy,
  match: {
    // An empty one would concern nobody, though it looks as if it did everybody.
    isRight: (value) => isRecordOf(value, isText) && Object.keys(value as object).length > 0,
    form: `be an object with 1 to ${ENTRIES_MAX} string values and keys that start with a letter or digit, such as {"user":"*"}`,
  },
  replaces: {
    isRight: (value) =>
      Array.isArray(value) && value.length > 0 && value.length <= ENTRIES_MAX && value.every(isName),
    form: `be an array of 1 to ${ENTRIES_MAX} limit names`,
  },
  shares: {
    isRight: (value) => isRecordOf(value, (share) => typeof share === 'number' && share >= 0 && share <= 1),
    form: 'be an object that maps priorities to fractions from 0 to 1, such as {"low":0.5}',
  },
  shadow: { isRight: (value) => typeof value === 'boolean', form: 'be true or false' },
  events: { isRight: isName, form: `be a topic name and ${NAME_FORM}` },
  on_error: oneOf(['allow', 'deny']),
  mode: oneOf(MODES),
  sync: {
    isRight: (value) => {
      const ms = lengthMs(value)
      return ms !== null && ms >= SYNC_MS_MIN && ms <= SYNC_MS_MAX
    },
    form: 'be a duration from 10ms to 10s',
  },
}

const { shadow, events, on_error, keys } = RULE_FIELDS
const IMPORTED_RULE_FIELDS = { name: RULE_FIELDS.name, ...IMPORTED_FIELDS, shadow, events }
const COUNTERS_FIELDS = { name: RULE_FIELDS.name, ...IMPORTED_FIELDS, events, on_error, keys }

/** The rule of this name that `body` describes, or what is wrong with it, for whoever wrote it. */
export function readRule(name: string, body: unknown): Rule | string {
  if (!isName(name)) return `the rate limit name must ${NAME_FORM}`
  if (name === WATCH)
    return `the rate limit name "${WATCH}" is reserved for GET /v1/limits/${WATCH}; choose another name`
  const isImported = typeof body === 'object' && body !== null && 'envoy' in body
  const importedFields = name === COUNTERS_NAME ? COUNTERS_FIELDS : IMPORTED_RULE_FIELDS
  const problem = fieldProblem(body, isImported ? importedFields : RULE_FIELDS)
  if (problem !== null) return problem
  const given = body as Partial<Rule>
  if (given.name !== undefined && given.name !== name)
    return `the rate limit name in the request body must be omitted or equal the name in the path (${name})`
  if (given.replaces !== undefined && given.match === undefined)
    return 'in a rate limit, the field "replaces" requires the field "match", because it only overrides other limits that match the same request attributes'
  const amount = given as LimitDefinition
  if ((name === COUNTERS_NAME) !== (given.envoy?.path.length === 0))
    return `the rate limit name "${COUNTERS_NAME}" and an empty envoy.path are reserved for \`millrace limit import\`, and require each other`
  if (isImported)
    return given.algorithm === undefined || given.limit === undefined || given.window === undefined
      ? 'an imported rate limit requires the fields algorithm, limit and window'
      : { name, ...amount }
  return limitProblem(given) ?? modeProblem(amount) ?? { name, ...amount }
}

/** The reason for which a limit can't be of its mode, as a sentence; null: it can. */
function modeProblem(rule: LimitDefinition & Partial<Rule>): string | null {
  const { mode = 'strict', sync, algorithm } = rule
  if (mode === 'strict')
    return sync === undefined
      ? null
      : 'in a rate limit, the field "sync" is valid only when mode is leased or eventual; it sets how often brokers report usage to the leader'
  if (algorithm === 'concurrency')
    return 'the rate limit mode must be strict for a concurrency limit, because only the leader broker can assign its slots'
  const syncMsMax = Math.floor(fullMsOf(rule) * SYNC_SHARE_MAX)
  if (syncMsMax < SYNC_MS_MIN)
    return `the rate limit mode must be strict (the leader decides every check) for a limit that refills in less than 100ms; this limit refills in ${fullMsOf(rule)}ms`
  if ((lengthMs(sync) ?? 0) <= syncMsMax) return null
  return `sync must be at most ${syncMsMax}ms, one tenth of the time that this rate limit takes to refill; sync sets how often brokers report usage to the leader`
}

/** The `sync` of a limit in ms: if not said 100, or a tenth of the time in which it comes back where that is less. */
export function syncMsOf(rule: Rule): number {
  return lengthMs(rule.sync) ?? Math.min(SYNC_MS_DEFAULT, Math.floor(fullMsOf(rule) * SYNC_SHARE_MAX))
}

/** ms in which all of a limit comes back: its window, or for a bucket what it takes to fill it. Infinity where the calendar says it. */
export function fullMsOf(rule: LimitDefinition): number {
  const algorithm = algorithmOf(rule)
  const windowMs = windowMsOf(rule) ?? Number.POSITIVE_INFINITY
  if (algorithm !== 'token_bucket' && algorithm !== 'gcra') return windowMs
  return (windowMs * meterOf(rule).limit) / rule.limit
}

/**
 * The meter of a rule. An `eventual` bucket can be up to one window in debt, because brokers can overshoot. `slotCount`:
 * the leases that a `concurrency` limit can hold, which exceeds its limit after that was lowered.
 */
export function meterOfRule(rule: Rule, slotCount = rule.limit): Meter {
  // Its rows belong to windows of different lengths, and each must last until its own end.
  if (rule.envoy?.path.length === 0) return new WindowMeter(rule.limit, (nowMs) => nowMs + WINDOW_MS_MAX)
  if (rule.algorithm === 'concurrency') return meterOf(rule, slotCount - rule.limit)
  return meterOf(rule, rule.mode === 'eventual' ? Math.max(rule.limit, rule.burst ?? 0) : undefined)
}

/** Whether the rows of `keyed`, which were recorded under `rule`, mean the same units under `next` and its `meter`. */
export function keepsRows(keyed: KeyedLimit, rule: Rule, next: Rule, meter: Meter): boolean {
  const before = keyed.meter
  if (before.constructor !== meter.constructor || before.width !== meter.width) return false
  // A bucket's row is the time at which it is full again, so it depends on the rate and the size.
  if (meter.kind === 'bucket' && (rule.limit !== next.limit || before.limit !== meter.limit)) return false
  return rule.window === next.window && rule.zone === next.zone && rule.keys === next.keys
}

/** Applies a changed rule and its `meter` to `keyed`. The units that each key has used at `nowMs` still count. */
export function changeRule(keyed: KeyedLimit, rule: Rule, next: Rule, meter: Meter, nowMs: number): void {
  if (keepsRows(keyed, rule, next, meter)) keyed.changeMeter(meter)
  else keyed.convertTo(meter, next.keys ?? KEYS_DEFAULT, nowMs)
}

/** The part of a limit of this size that checks of a priority leave to others. */
export function reservedFrom({ shares }: Rule, size: number, priority: string | null): number {
  if (priority === null || shares === undefined || !Object.hasOwn(shares, priority)) return 0
  return size - Math.floor(size * shares[priority]!)
}

/** The permissions that the owner of a limit needs. If one is missing, the limit still applies but writes no events. */
export function rightsOfRule(domain: string, { events }: Rule): readonly Right[] {
  if (events === undefined) return []
  return [{ operation: 'write', type: 'topic', name: events }, ...rightsToSeeKeys({ domain })]
}

/** Events contain the keys of checks, so they need the same permission as the list of top keys. */
export function rightsToSeeKeys({ domain }: { readonly domain: string }): readonly Right[] {
  return [{ operation: 'read', type: 'limit', name: domain }]
}
