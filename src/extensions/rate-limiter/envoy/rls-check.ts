import type { HttpRequest } from '../../../base/http-route.ts'
import { AMOUNT_MAX, lengthMs } from '../../../base/rate/definition.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { CheckResult } from '../check-limits.ts'
import type { LimitCheck } from '../limit-check.ts'
import type { LocalLimits } from '../local/local-limits.ts'
import { isName, NAME_FORM, type Rule } from '../rule.ts'
import { digestOf } from '../rule-version.ts'
import { IMPORTED_TEXT_MAX, REQUESTS_MAX, UNIT_WINDOWS } from './imported-rule.ts'
import type { RlsDescriptor, RlsRequest, RlsStatus, RlsUnit } from './rls-messages.ts'

const DESCRIPTORS_MAX = 100
/** The characters of a value that are kept from its beginning, and as many from its end, where it is longer than both. */
const VALUE_PART = 128

/** The way on which Envoy's questions reach the limiter, whatever they came by. */
export class RlsCheck {
  readonly #limits: LocalLimits

  constructor(limits: LocalLimits) {
    this.#limits = limits
  }

  /** The status of each descriptor, all of which are charged by themselves. A text says what is wrong with the request. */
  async ask(
    { domain, descriptors, hitsAddend }: RlsRequest,
    request: HttpRequest | null,
  ): Promise<readonly RlsStatus[] | string> {
    if (!isName(domain)) return `the rate limit domain must ${NAME_FORM}`
    if (descriptors.length === 0 || descriptors.length > DESCRIPTORS_MAX)
      return `the rate limit request must contain 1 to ${DESCRIPTORS_MAX} descriptors`
    if (
      descriptors.some(
        ({ override }) => override?.unit === null || (override?.requestsPerUnit ?? 0) > REQUESTS_MAX,
      )
    )
      return `a limit override in an Envoy descriptor requires a unit such as MINUTE, and requests_per_unit of at most ${REQUESTS_MAX}`
    const checks = descriptors.map((descriptor) => checkOf(descriptor, hitsAddend === 0 ? 1 : hitsAddend))
    if (checks.some(({ cost }) => cost > AMOUNT_MAX))
      return `the Envoy rate limit cost hits_addend must be at most ${AMOUNT_MAX}`
    const reply = await this.#limits.check(domain, checks, request)
    return checks.map((check, index) => {
      const result = isRefused(reply) ? null : reply.results[index]!
      if (result !== null && !('error' in result)) return statusOf(result)
      return { code: this.#limits.denies(domain, check) ? 'OVER_LIMIT' : 'OK', limit: null }
    })
  }
}

/**
 * The check of one descriptor. An entry whose key no limit can have concerns none. Of a key that is there twice the last entry counts.
 * A long value is shortened, and not refused: Envoy lets pass whatever it gets no answer for.
 */
function checkOf({ entries, hitsAddend, isNegativeHits, override }: RlsDescriptor, hits: number): LimitCheck {
  const known = entries.filter(({ key }) => isName(key)).map(({ key, value }) => [key, shortened(value)])
  const descriptor = Object.fromEntries(known) as Readonly<Record<string, string>>
  // Hits of its own may tell of what was used already, such as the tokens of an answer: they count whatever is left.
  const kind = isNegativeHits ? 'refund' : hitsAddend === null || hitsAddend === 0 ? 'check' : 'consume'
  const envoy = {
    entries: entries.map(({ key, value }) => ({ key: bounded(key), value: bounded(value) })),
    override: override ? { limit: override.requestsPerUnit, window: UNIT_WINDOWS[override.unit!] } : null,
  }
  const target = { kind: 'descriptor', descriptor, envoy } as const
  return { target, cost: hitsAddend ?? hits, priority: null, action: { kind } }
}

function shortened(value: string): string {
  return value.length <= 2 * VALUE_PART ? value : value.slice(0, VALUE_PART) + value.slice(-VALUE_PART)
}

/** Replaces the middle of a long text with a hash. It stays distinct, and matches the same prefixes and suffixes. */
function bounded(text: string): string {
  if (text.length <= 4 * IMPORTED_TEXT_MAX) return text
  return text.slice(0, IMPORTED_TEXT_MAX) + digestOf(text) + text.slice(-IMPORTED_TEXT_MAX)
}

function statusOf(result: Exclude<CheckResult, { error: string }>): RlsStatus {
  if (result.rule === null) return { code: 'OK', limit: null }
  const { allowed, rule, remaining, resetMs, retryAfterMs } = result
  // envoyproxy/ratelimit always reports the end of the window, in whole seconds.
  const untilMs = rule.envoy ? Math.ceil(resetMs / 1_000) * 1_000 : allowed ? resetMs : retryAfterMs
  return {
    code: allowed ? 'OK' : 'OVER_LIMIT',
    limit: {
      name: rule.name,
      requestsPerUnit: rule.limit,
      window: windowOf(rule),
      remaining,
      resetMs: Number.isFinite(untilMs) ? Math.ceil(untilMs) : null,
    },
  }
}

const UNITS = [
  ['DAY', 86_400_000],
  ['HOUR', 3_600_000],
  ['MINUTE', 60_000],
  ['SECOND', 1_000],
] as const satisfies readonly (readonly [RlsUnit, number])[]

const CALENDAR: Readonly<Record<string, RlsUnit>> = { day: 'DAY', week: 'WEEK', month: 'MONTH', year: 'YEAR' }

const IMPORTED_UNITS = new Map(
  Object.entries(UNIT_WINDOWS).map(([unit, window]) => [window, unit as RlsUnit]),
)

/** A window in Envoy's units: `10m` is ten of MINUTE. */
function windowOf({
  window = '',
  envoy,
}: Rule): { readonly unit: RlsUnit; readonly multiplier: number } | null {
  const named = envoy === undefined ? CALENDAR[window] : IMPORTED_UNITS.get(window)
  if (named !== undefined) return { unit: named, multiplier: 1 }
  const ms = lengthMs(window)
  const found = ms === null ? undefined : UNITS.find(([, unitMs]) => ms % unitMs === 0)
  return found === undefined ? null : { unit: found[0], multiplier: ms! / found[1] }
}
