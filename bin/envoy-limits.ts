import { AMOUNT_MAX } from '../src/base/rate/definition.ts'
import { patternOf } from '../src/extensions/rate-limiter/pattern.ts'
import { isName, type Rule, readRule } from '../src/extensions/rate-limiter/rule.ts'

/** The limits that a configuration of Envoy's ratelimit service describes. */
interface EnvoyLimits {
  readonly domain: string
  readonly rules: readonly Rule[]
  /** A line for each descriptor that limits of ours cannot tell; it is not among the rules. */
  readonly problems: readonly string[]
}

/** A descriptor with a limit of its own, by the way that leads to it. */
interface Found {
  /** `user=vip, path`, as the configuration has it. */
  readonly place: string
  /** The patterns of all keys on the way. */
  readonly match: Readonly<Record<string, string>>
  readonly isShadow: boolean
  readonly rate: Fields
}

type Fields = Readonly<Record<string, unknown>>

/** The windows for Envoy's units; its counters begin anew at the same moments, but for week, month and year. */
const WINDOWS: ReadonlyMap<string, string> = new Map([
  ['second', '1s'],
  ['minute', '1m'],
  ['hour', '1h'],
  ['day', '1d'],
  ['week', 'week'],
  ['month', 'month'],
  ['year', 'year'],
])
/** The fields that change no decision are let pass: they are about Envoy's own metrics. */
const DESCRIPTOR_FIELDS = new Set([
  ...['key', 'value', 'rate_limit', 'descriptors', 'shadow_mode'],
  ...['detailed_metric', 'value_to_metric'],
])
const RATE_FIELDS = new Set(['unit', 'requests_per_unit', 'unlimited', 'name'])
const DEPTH_MAX = 16

/** Reads a configuration, as parsed YAML. A text says why it is none. */
export function envoyLimits(parsed: unknown): EnvoyLimits | string {
  if (!isFields(parsed) || typeof parsed['domain'] !== 'string' || !Array.isArray(parsed['descriptors']))
    return 'the file must contain a domain and a list of descriptors'
  const problems: string[] = []
  const found: Found[] = []
  collect(parsed['descriptors'], { place: '', match: {} }, found, problems)
  const names = namesOf(found)
  const rules: Rule[] = []
  for (const [one, name] of names) {
    const others = found.filter((other) => other !== one && covers(other, one))
    const same = others.find((other) => covers(one, other))
    const isNeedless = one.rate['unlimited'] === true && others.length === 0
    const problem = same === undefined ? rateProblem(one.rate) : `duplicate of descriptor ${same.place}`
    const rule =
      problem ??
      (isNeedless
        ? null
        : ruleOf(
            one,
            name,
            others.map((other) => names.get(other)!),
          ))
    if (typeof rule === 'string') problems.push(`${one.place}: ${rule}`)
    else if (rule !== null) rules.push(rule)
  }
  return { domain: parsed['domain'], rules, problems }
}

/** Goes down the tree, and gathers what has a limit. */
function collect(
  nodes: readonly unknown[],
  above: Pick<Found, 'place' | 'match'>,
  found: Found[],
  problems: string[],
): void {
  for (const node of nodes) {
    const within = above.place === '' ? 'top level' : above.place
    if (!isFields(node) || typeof node['key'] !== 'string') {
      problems.push(`${within}: a descriptor has no key`)
      continue
    }
    const { key, value, rate_limit: rate, descriptors = [], shadow_mode: shadow } = node
    const own = value === undefined || value === null ? String(key) : `${key}=${value}`
    const place = above.place === '' ? own : `${above.place}, ${own}`
    const unknown = Object.keys(node).find((name) => !DESCRIPTOR_FIELDS.has(name))
    const match = {
      ...above.match,
      [String(key)]: value === undefined || value === null ? '*' : String(value),
    }
    if (unknown !== undefined) problems.push(`${place}: the descriptor field ${unknown} is not supported`)
    else if (Object.hasOwn(above.match, String(key)))
      problems.push(`${place}: a nested descriptor repeats the key of a parent descriptor`)
    else if (!Array.isArray(descriptors) || Object.keys(match).length > DEPTH_MAX)
      problems.push(`${place}: descriptors must be a list, nested at most ${DEPTH_MAX} levels deep`)
    else {
      if (isFields(rate)) found.push({ place, match, isShadow: shadow === true, rate })
      collect(descriptors, { place, match }, found, problems)
    }
  }
}

function rateProblem(rate: Fields): string | null {
  const unknown = Object.keys(rate).find((name) => !RATE_FIELDS.has(name))
  if (unknown !== undefined) return `the rate_limit field ${unknown} is not supported`
  if (rate['unlimited'] === true || windowOf(rate) !== undefined) return null
  return `rate_limit.unit must be one of ${[...WINDOWS.keys()].join(', ')}`
}

/** Whether one counts all descriptors that the other does. Of two such Envoy asks the other alone, which fits better. */
function covers({ match }: Found, other: Found): boolean {
  return Object.entries(match).every(([key, pattern]) => {
    const text = Object.hasOwn(other.match, key) ? other.match[key] : undefined
    return text !== undefined && patternOf(pattern)(text) !== null
  })
}

function windowOf({ unit }: Fields): string | undefined {
  return WINDOWS.get(String(unit).toLowerCase())
}

/** The rule of a descriptor, which stands in for others. A text says what is wrong. */
function ruleOf({ match, isShadow, rate }: Found, name: string, others: readonly string[]): Rule | string {
  const isUnlimited = rate['unlimited'] === true
  return readRule(name, {
    algorithm: 'fixed_window',
    limit: isUnlimited ? AMOUNT_MAX : rate['requests_per_unit'],
    window: isUnlimited ? '1s' : windowOf(rate),
    match,
    ...(others.length === 0 ? {} : { replaces: others }),
    ...(isShadow ? { shadow: true } : {}),
  })
}

/** A name for each descriptor with a limit, the same whenever the same file is read. */
function namesOf(found: readonly Found[]): ReadonlyMap<Found, string> {
  const taken = new Set<string>()
  const names = new Map<Found, string>()
  for (const one of found) {
    const { place, rate } = one
    names.set(one, freeName(isName(rate['name']) ? rate['name'] : nameOf(place), taken))
  }
  return names
}

function nameOf(place: string): string {
  const name = place
    .replace(/[^A-Za-z0-9.-]+/g, '_')
    .replace(/^[^A-Za-z0-9]+/, '')
    .slice(0, 90)
  return name === '' ? 'limit' : name
}

function freeName(wanted: string, names: Set<string>): string {
  let name = wanted
  for (let number = 2; names.has(name); number++) name = `${wanted.slice(0, 90)}-${number}`
  names.add(name)
  return name
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
