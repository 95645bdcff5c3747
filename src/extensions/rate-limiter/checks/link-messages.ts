import { sumBy } from '../../../base/collections.ts'
import { tryOrNull } from '../../../base/errors.ts'
import {
  anyValue,
  booleanValue,
  boundedString,
  either,
  type Infer,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  optional,
  type PeerSchema,
} from '../../../base/peer-schemas.ts'
import { ALGORITHMS, AMOUNT_MAX, parseLimitDurationMs } from '../../../base/rate/limit-definition.ts'
import { REQUESTS_PER_UNIT_MAX, UNIT_WINDOWS } from '../envoy/imported-rule.ts'
import { isLimitKey, isLimitName, type LimitRule, parseLimitRule } from '../rules/limit-rule.ts'
import { LEVELS_MAX, type LimitCheck } from './limit-check.ts'

/*
 * The schemas of the messages between a rate limit domain's home cluster and a linked cluster. Neither trusts
 * the other. JSON has no Infinity, so a message has null instead.
 */

/** The maximum number of checks in one message. */
export const LINK_ITEMS_MAX = 1_000
/** The limits of one sync request. The home applies it in one step, which they keep to a few milliseconds. */
export const SYNC_REPORTS_MAX = 100
export const SYNC_GRANTS_MAX = 2_000
/** The total length of the keys in one sync request. The home hashes each key several times. */
export const SYNC_KEYS_LENGTH_MAX = 65_536
/** The size of a sync request. The largest single report fits. */
export const SYNC_BYTES_MAX = 256 * 1024

const numberUpTo =
  (max: number): PeerSchema<number> =>
  (value): value is number =>
    typeof value === 'number' && value >= 0 && value <= max
const isCount = integerInRange(0, 2 ** 50)
const isTime = numberUpTo(2 ** 43)
/** The key for a descriptor is the JSON of up to 16 values. */
const isKey = boundedString(32_768)
const isNumber = (value: unknown): value is number => Number.isFinite(value)
const isLeases = listOf(objectOf({ name: isLimitName, lease: numberUpTo(1e15), timeline: isCount }), 1_000)

const REPORT = {
  limit: isLimitName,
  key: isKey,
  stats: objectOf({
    allowed: isCount,
    near: isCount,
    rejected: isCount,
    shadow: isCount,
    usedCost: isCount,
    rejectedCost: isCount,
  }),
}

const isSyncBody = objectOf({
  sessionId: boundedString(64),
  sequence: isCount,
  version: nullOr(boundedString(100)),
  keys: listOf(
    either(
      objectOf({
        ...REPORT,
        mode: oneOf('leased'),
        finishedGrants: listOf(objectOf({ id: integerInRange(0), used: isCount }), 1_000),
        heldUnits: isCount,
        requestedUnits: isCount,
      }),
      objectOf({ ...REPORT, mode: oneOf('eventual'), used: isCount, windowEndMs: nullOr(isNumber) }),
    ),
    SYNC_REPORTS_MAX,
  ),
})

/** Returns the number of grants that a usage report settles. It accepts a report that has not been validated. */
export function grantCountOf(report: unknown): number {
  const grants = (report as { finishedGrants?: unknown } | null)?.finishedGrants
  return Array.isArray(grants) ? grants.length : 0
}

const hasReports = objectOf({ keys: listOf(anyValue, SYNC_REPORTS_MAX) })

/** Counts the grants first, because validating too many of them would already block the event loop. */
export const isSyncRequest: typeof isSyncBody = (value): value is Infer<typeof isSyncBody> =>
  hasReports(value) &&
  sumBy(value.keys, grantCountOf) <= SYNC_GRANTS_MAX &&
  isSyncBody(value) &&
  sumBy<{ key: string }>(value.keys, ({ key }) => key.length) <= SYNC_KEYS_LENGTH_MAX

const STATUS = {
  allowed: booleanValue,
  remaining: nullOr(isNumber),
  resetMs: nullOr(isNumber),
  retryAfterMs: nullOr(isNumber),
}

function isRule(value: unknown): value is LimitRule {
  return (
    objectOf({ name: isLimitName })(value) &&
    tryOrNull(() => typeof parseLimitRule(value.name, value)) === 'object'
  )
}

const isRow = either(
  objectOf({ kind: oneOf('use'), key: isKey, cells: listOf(isNumber, 200_000) }),
  objectOf({ kind: oneOf('block'), key: isKey, cells: listOf(isNumber, 2) }),
)

export const isSyncResponse = objectOf({
  nowMs: isTime,
  version: boundedString(100),
  rules: nullOr(listOf(objectOf({ rule: isRule, overrideHashes: listOf(isNumber, 50_000) }), 1_000)),
  keyResults: listOf(
    nullOr(
      either(
        objectOf({
          mode: oneOf('leased'),
          grant: nullOr(objectOf({ id: integerInRange(0), amount: isCount, ttlMs: numberUpTo(10_000) })),
          status: objectOf(STATUS),
        }),
        objectOf({ mode: oneOf('eventual'), rows: listOf(isRow, 2) }),
      ),
    ),
    SYNC_REPORTS_MAX,
  ),
})

/** The home validates each check with `isCheck`, so that an invalid one does not fail those of other clients. */
export const isChecksRequest = objectOf({ checks: listOf(anyValue, LINK_ITEMS_MAX) })

function isDescriptor(value: unknown): value is Readonly<Record<string, string>> {
  return (
    objectOf({})(value) && Object.entries(value).every(([key, text]) => isLimitName(key) && isLimitKey(text))
  )
}

const isEnvoy = objectOf({
  entries: listOf(objectOf({ key: boundedString(4_096), value: boundedString(4_096) }), 100),
  override: nullOr(
    objectOf({
      limit: integerInRange(0, REQUESTS_PER_UNIT_MAX),
      window: oneOf(...Object.values(UNIT_WINDOWS)),
    }),
  ),
  position: integerInRange(0, 100),
})

export const isCheck = objectOf({
  target: either(
    objectOf({
      kind: oneOf('levels'),
      levels: (value): value is unknown[] =>
        listOf(objectOf({ name: isLimitName, key: isLimitKey }), LEVELS_MAX)(value) && value.length > 0,
    }),
    objectOf({ kind: oneOf('descriptor'), descriptor: isDescriptor, envoy: optional(isEnvoy) }),
  ),
  cost: integerInRange(0, AMOUNT_MAX),
  priority: nullOr(isLimitKey),
  action: either(
    objectOf({ kind: oneOf('check', 'refund', 'penalty', 'reset', 'consume') }),
    either(
      objectOf({ kind: oneOf('block'), durationMs: numberUpTo(parseLimitDurationMs('366d')!) }),
      objectOf({ kind: oneOf('release'), leases: isLeases }),
    ),
  ),
}) as PeerSchema<LimitCheck>

const isReportedRule = objectOf({
  name: isLimitName,
  limit: isCount,
  window: optional((value): value is string => typeof value === 'string' && /^[\w.]{1,32}$/.test(value)),
  algorithm: optional(oneOf(...ALGORITHMS)),
})

export const isChecksResponse = objectOf({
  nowMs: isTime,
  results: listOf(
    either(
      objectOf({
        error: boundedString(1_000),
        allowed: optional(booleanValue),
        isInvalid: optional(oneOf(true)),
      }),
      objectOf({
        ...STATUS,
        error: oneOf(undefined),
        rule: nullOr(isReportedRule),
        rejectedBy: listOf(isLimitName, 1_000),
        leases: isLeases,
      }),
    ),
    LINK_ITEMS_MAX,
  ),
})
