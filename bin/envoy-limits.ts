import {
  COUNTERS_NAME,
  compositeKey,
  DEPTH_MAX,
  type DescriptorStep,
  IMPORTED_TEXT_MAX,
  REPLACES_MAX,
  REQUESTS_MAX,
  UNIT_WINDOWS,
} from '../src/extensions/rate-limiter/envoy/imported-rule.ts'
import { unitOf } from '../src/extensions/rate-limiter/envoy/rls-messages.ts'
import { isName, NAME_FORM, type Rule } from '../src/extensions/rate-limiter/rule.ts'
import { YamlValue } from './envoy-yaml.ts'

/** A limit to import, and the file and line that define it. */
export interface LocatedRule {
  readonly rule: Rule
  readonly location: string
}

/** The options of `envoyLimits`. */
export interface EnvoyOptions {
  /** Replaces the domain of the files. */
  readonly domain?: string
  /** The meaning of a `*` that is not the last character. If absent, it is an error. */
  readonly wildcards?: 'trailing' | 'anywhere'
}

const UNLIMITED = { algorithm: 'fixed_window', limit: REQUESTS_MAX, window: '1s' } as const
const COUNTERS: Rule = {
  name: COUNTERS_NAME,
  ...UNLIMITED,
  window: '365d',
  keys: 1_000_000,
  envoy: { path: [] },
}

/**
 * Converts configuration files of envoyproxy/ratelimit to limits, by domain. Files with the same domain are merged in
 * order. Throws a CliError that names the line of anything that cannot be converted exactly.
 */
export function envoyLimits(
  files: readonly { readonly name: string; readonly text: string }[],
  options: EnvoyOptions = {},
): ReadonlyMap<string, readonly LocatedRule[]> {
  const domains = new Map<string, { readonly location: string; readonly descriptors: YamlValue[] }>()
  for (const { name, text } of files) {
    const { domain, descriptors } = YamlValue.parse(name, text).fields('domain', 'descriptors')
    if (domain.text() === '') domain.fail('the file has no domain')
    if (options.domain === undefined && !isName(domain.text()))
      domain.fail(`the domain must ${NAME_FORM}; pass --domain and use that domain in Envoy's filter`)
    const known = domains.get(domain.text()) ?? { location: domain.location, descriptors: [] }
    known.descriptors.push(...descriptors.items())
    domains.set(domain.text(), known)
    if (options.domain !== undefined && domains.size > 1) domain.fail('--domain requires files of one domain')
  }
  return new Map(
    Array.from(domains, ([domain, { location, descriptors }]) => {
      const rules = withUniqueNames([{ rule: COUNTERS, location }, ...rulesOf(descriptors, [], options)])
      return [options.domain ?? domain, rules]
    }),
  )
}

function* rulesOf(
  descriptors: readonly YamlValue[],
  above: readonly DescriptorStep[],
  options: EnvoyOptions,
): Generator<LocatedRule, void, undefined> {
  const siblings = new Map<string, string>()
  let wildcardCount = 0
  for (const descriptor of descriptors) {
    const fields = descriptor.fields(
      ...(['key', 'value', 'rate_limit', 'descriptors', 'shadow_mode', 'share_threshold'] as const),
      ...(['quota_mode', 'detailed_metric', 'value_to_metric'] as const),
    )
    if (above.length === DEPTH_MAX)
      descriptor.fail(`descriptors can be nested at most ${DEPTH_MAX} levels deep`)
    if (fields.quota_mode.flag())
      fields.quota_mode.fail('quota_mode is not supported; use shadow_mode to count without rejecting')
    // These two only name Envoy's metrics.
    fields.detailed_metric.flag()
    fields.value_to_metric.flag()
    const step = stepOf(fields, wildcardCount, options)
    if (step.wildcard !== undefined) wildcardCount++
    const first = siblings.get(compositeKey(step))
    if (first !== undefined)
      descriptor.fail(`duplicate descriptor '${compositeKey(step)}', first at ${first}`)
    siblings.set(compositeKey(step), descriptor.location)
    const path = [...above, step]
    const isShadow = fields.shadow_mode.flag()
    const children = fields.descriptors.items()
    // A leaf without a limit is kept, because it exempts its requests from a less specific descriptor.
    if (!fields.rate_limit.isNull || children.length === 0)
      yield { rule: ruleOf(fields.rate_limit, path, isShadow), location: descriptor.location }
    yield* rulesOf(children, path, options)
  }
}

function stepOf(
  fields: Readonly<Record<'key' | 'value' | 'share_threshold', YamlValue>>,
  order: number,
  { wildcards }: EnvoyOptions,
): DescriptorStep {
  const [key, value] = [textOf(fields.key), textOf(fields.value)]
  if (key === '') fields.key.fail('the descriptor has no key')
  const step = value === '' ? { key } : { key, value }
  const text = compositeKey(step)
  const hasInnerStar = text.slice(0, -1).includes('*')
  if (hasInnerStar && wildcards === undefined)
    (value.includes('*') ? fields.value : fields.key).fail(
      'a * before the last character is a wildcard only in recent versions of envoyproxy/ratelimit; pass --wildcards anywhere, or --wildcards trailing to treat it as an ordinary character',
    )
  const anywhere = hasInnerStar && wildcards === 'anywhere'
  const shared = fields.share_threshold.flag()
  if (anywhere || text.endsWith('*'))
    return { ...step, wildcard: { order, ...(anywhere && { anywhere }), ...(shared && { shared }) } }
  return shared ? fields.share_threshold.fail('share_threshold requires a wildcard value') : step
}

function ruleOf(rate: YamlValue, path: readonly DescriptorStep[], shadow: boolean): Rule {
  if (rate.isNull) return { name: nameOf(path), ...UNLIMITED, envoy: { path, unlimited: true } }
  const fields = rate.fields('unit', 'requests_per_unit', 'unlimited', 'name', 'replaces')
  const unlimited = fields.unlimited.flag()
  const limit = fields.requests_per_unit.count(REQUESTS_MAX)
  const unit = unitOf(fields.unit.text().toUpperCase())
  if (unlimited && unit !== null) fields.unit.fail('an unlimited rate_limit cannot have a unit')
  if (!unlimited && unit === null)
    fields.unit.fail(`unit must be one of ${Object.keys(UNIT_WINDOWS).join(', ').toLowerCase()}`)
  const name = textOf(fields.name)
  const replaces = fields.replaces.items().map((item) => {
    const other = textOf(item.fields('name').name)
    return other === '' || other === name ? item.fail('replaces requires the name of another limit') : other
  })
  if (replaces.length > REPLACES_MAX) fields.replaces.fail(`replaces can have at most ${REPLACES_MAX} names`)
  return {
    name: isName(name) ? name : nameOf(path),
    ...UNLIMITED,
    ...(unit !== null && { limit, window: UNIT_WINDOWS[unit] }),
    ...(shadow && { shadow }),
    envoy: {
      path,
      ...(name !== '' && { name }),
      ...(replaces.length > 0 && { replaces }),
      ...(unlimited && { unlimited }),
    },
  }
}

function textOf(value: YamlValue): string {
  const text = value.text()
  return text.length <= IMPORTED_TEXT_MAX
    ? text
    : value.fail(`at most ${IMPORTED_TEXT_MAX} characters are supported`)
}

function nameOf(path: readonly DescriptorStep[]): string {
  const name = path
    .map(compositeKey)
    .join('_')
    .replace(/[^A-Za-z0-9.-]+/g, '_')
  return name.replace(/^[^A-Za-z0-9]+/, '').slice(0, 90) || 'limit'
}

/** Appends a number to names that are taken or reserved. */
function withUniqueNames(rules: readonly LocatedRule[]): readonly LocatedRule[] {
  const taken = new Set(['watch'])
  return rules.map(({ rule, location }) => {
    let { name } = rule
    for (let number = 2; taken.has(name); number++) name = `${rule.name.slice(0, 90)}-${number}`
    taken.add(name)
    return { rule: { ...rule, name }, location }
  })
}
