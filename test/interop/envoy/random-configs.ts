import { convertEnvoyConfig } from '../../../src/cli/limit/envoy-config.ts'
import { rlsJsonRoute } from '../../../src/extensions/rate-limiter/envoy/rls-json-route.ts'
import { LimitChecker } from '../../../src/extensions/rate-limiter/local/limit-checker.ts'
import { callRoute } from '../../support/clients/rate-limit-endpoints.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { LimiterFixture } from '../../support/fixtures/limiter-fixture.ts'

/**
 * A random configuration of envoyproxy/ratelimit, and requests for it in the JSON form of ShouldRateLimit.
 */
interface Trial {
  readonly domain: string
  readonly yaml: string
  readonly requests: readonly object[]
}

/** The JSON form of a RateLimitResponse, in which zero values may be absent. */
export interface RlsJson {
  readonly overallCode: string
  readonly statuses: readonly {
    readonly code: string
    readonly currentLimit?: { readonly requestsPerUnit?: number; readonly unit: string }
    readonly limitRemaining?: number
    readonly durationUntilReset?: string
  }[]
}

// Few and overlapping, so that precedence, shared counters and the `key_value` lookup all matter.
const KEYS = ['a', 'a', 'a', 'b', 'b', 'a_x', ':path']
const PATTERNS = ['', '', '', 'x', 'x', 'xy', 'x*', 'xy*', '*', 'x*z', 'x*y*', '010', 'yes', 'y_b_x']
const VALUES = ['', 'x', 'x', 'xy', 'xyz', 'xz', 'x*', 'x*yz', 'y', '010', 'yes', 'y_b_x']
const LONG_VALUES = ['1', '2'].map((middle) => `x${'y'.repeat(700)}${middle}${'z'.repeat(700)}`)
const UNITS = ['second', 'minute', 'Hour', 'DAY', 'week', 'month', 'year']
const NAMES = ['one', 'two', 'not a name']
const REQUEST_COUNT = 40

class TrialGenerator {
  readonly #random: () => number
  /** The descriptors of the configuration, for requests that are likely to match. */
  readonly #paths: (readonly (readonly [key: string, pattern: string])[])[] = []
  /**
   * The time unit of all per-request limit overrides. They share one, because envoyproxy/ratelimit mixes up
   * the counters of windows that start together.
   */
  readonly #overrideUnit: string

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    this.#overrideUnit = this.#pick(['MINUTE', 'DAY', 'MONTH'])
  }

  descriptors(above: readonly (readonly [string, string])[]): string {
    const taken = new Set<string>()
    const items: string[] = []
    for (let left = this.#pick(above.length === 0 ? [2, 4, 7] : [1, 2, 3]); left > 0; left--) {
      const key = this.#pick(KEYS)
      const value = this.#pick(PATTERNS)
      const composite = value === '' ? key : `${key}_${value}`
      if (taken.has(composite)) continue
      taken.add(composite)
      const path = [...above, [key, value] as const]
      this.#paths.push(path)
      const fields = [
        `key: "${key}"`,
        value === ''
          ? this.#pick(['', '', 'value: ~', 'value: ""'])
          : `value: ${value === '*' ? '"*"' : value}`,
        this.#withProbability(0.8) ? `rate_limit: {${this.#rateLimit()}}` : '',
        value.endsWith('*') && this.#withProbability(0.5) ? 'share_threshold: true' : '',
        this.#withProbability(0.15) ? `shadow_mode: ${this.#pick(['true', 'on', 'no'])}` : '',
        this.#withProbability(0.3) ? this.#pick(['detailed_metric: true', 'value_to_metric: true']) : '',
        path.length < 3 && this.#withProbability(0.4) ? `descriptors: ${this.descriptors(path)}` : '',
      ]
      items.push(`{${fields.filter((field) => field !== '').join(', ')}}`)
    }
    return `[${items.join(', ')}]`
  }

  #rateLimit(): string {
    const name = this.#pick(NAMES)
    const unit = this.#withProbability(0.3) ? this.#overrideUnit : this.#pick(UNITS)
    const amount = `unit: ${unit}, requests_per_unit: ${this.#pick([0, 1, 2, 3, 5, 8, 4_294_967_295])}`
    return [
      this.#withProbability(0.12) ? 'unlimited: true' : amount,
      ...(this.#withProbability(0.5) ? [`name: ${name}`] : []),
      ...(this.#withProbability(0.2)
        ? [`replaces: [{name: ${this.#pick(NAMES.filter((one) => one !== name))}}]`]
        : []),
    ].join(', ')
  }

  request(domain: string): object {
    const descriptors = Array.from({ length: this.#pick([1, 1, 2, 3]) }, () => ({
      entries: this.#entries(),
      ...(this.#withProbability(0.2) && { hitsAddend: this.#pick([0, 1, 2, 6]) }),
      ...(this.#withProbability(0.1) && {
        limit: { requestsPerUnit: this.#pick([0, 2, 9]), unit: this.#overrideUnit },
      }),
    }))
    return {
      domain: this.#withProbability(0.02) ? 'unknown' : domain,
      descriptors,
      hitsAddend: this.#pick([0, 0, 1, 3]),
    }
  }

  #entries(): readonly object[] {
    const entries = this.#pick(this.#paths).map(([key, pattern]) => {
      const isExact = pattern !== '' && !pattern.includes('*') && this.#withProbability(0.8)
      return { key, value: isExact ? pattern : this.#pick(this.#withProbability(0.1) ? LONG_VALUES : VALUES) }
    })
    if (this.#withProbability(0.1)) entries.push({ key: this.#pick(KEYS), value: this.#pick(VALUES) })
    return this.#withProbability(0.05) ? entries.slice(1).toReversed() : entries
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[Math.floor(this.#random() * values.length)]!
  }

  #withProbability(probability: number): boolean {
    return this.#random() < probability
  }
}

/** Generates a trial. After changing the generator, run capture-envoy-responses.ts again. */
export function trialOf(seed: number): Trial {
  const generator = new TrialGenerator(seed)
  const domain = `domain-${seed}`
  const yaml = `domain: ${domain}\ndescriptors: ${generator.descriptors([])}\n`
  return { domain, yaml, requests: Array.from({ length: REQUEST_COUNT }, () => generator.request(domain)) }
}

/**
 * A response in few characters: `+` or `-` overall, then for each descriptor its code, remaining, limit and
 * unit.
 */
export function summaryOf({ overallCode, statuses }: RlsJson): string {
  const sign = (code: string) => (code === 'OK' ? '+' : '-')
  const parts = statuses.map(({ code, currentLimit: limit, limitRemaining = 0 }) =>
    limit
      ? `${sign(code)}${limitRemaining}/${limit.requestsPerUnit ?? 0}${limit.unit.slice(0, 2)}`
      : sign(code),
  )
  return sign(overallCode) + parts.join('')
}

/** The seconds until each unit's window ends, as `UNIT=seconds`, for the units in the responses. */
export function resetsOf(responses: readonly RlsJson[]): string {
  const resets = responses
    .flatMap(({ statuses }) => statuses)
    .flatMap(({ currentLimit, durationUntilReset }) =>
      currentLimit ? `${currentLimit.unit}=${durationUntilReset}` : [],
    )
  return [...new Set(resets)].sort().join(',')
}

/** Imports the configuration of a trial, and returns Millrace's responses to its requests at one time. */
export async function responsesOf({ yaml, requests }: Trial, wallMs: number): Promise<readonly RlsJson[]> {
  const fixture = new LimiterFixture()
  fixture.environment.advance(wallMs - fixture.environment.wallMs())
  for (const [domain, rules] of convertEnvoyConfig([{ name: 'trial.yaml', text: yaml }], {
    wildcards: 'trailing',
  }))
    fixture.set(Object.fromEntries(rules.map(({ rule }) => [rule.name, rule])), domain)
  const route = rlsJsonRoute(new LimitChecker(fixture.port()))
  const responses: RlsJson[] = []
  for (const request of requests) responses.push(await callRoute<RlsJson>(route, request))
  return responses
}
