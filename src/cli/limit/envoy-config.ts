import {
  compositeKey,
  DESCRIPTOR_DEPTH_MAX,
  type DescriptorStep,
  ENVOY_COUNTERS_NAME,
  IMPORTED_TEXT_MAX,
  REPLACES_MAX,
  REQUESTS_PER_UNIT_MAX,
  UNIT_WINDOWS,
} from '../../extensions/rate-limiter/envoy/imported-rule.ts'
import { parseRlsUnit } from '../../extensions/rate-limiter/envoy/rls-messages.ts'
import {
  isLimitName,
  LIMIT_NAME_REQUIREMENT,
  type LimitRule,
} from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { YamlValue } from './yaml-value.ts'

/** A rate limit to import from an envoyproxy/ratelimit config, and the file and line that define it. */
export interface LocatedRule {
  readonly rule: LimitRule
  readonly location: string
}

/** Options for converting envoyproxy/ratelimit configuration files. */
export interface EnvoyImportOptions {
  /** Overrides the rate limit domain that the files specify. */
  readonly domain?: string
  /**
   * How to treat a `*` before the last character: as a literal (`trailing`) or as a wildcard (`anywhere`). If
   * unset, such a `*` is an error.
   */
  readonly wildcards?: 'trailing' | 'anywhere'
  /** Receives a message for each key that has another effect than in envoyproxy/ratelimit. */
  readonly warn?: (message: string) => void
}

const UNLIMITED = { algorithm: 'fixed_window', limit: REQUESTS_PER_UNIT_MAX, window: '1s' } as const
const SHARED_COUNTERS_RULE: LimitRule = {
  name: ENVOY_COUNTERS_NAME,
  ...UNLIMITED,
  window: '365d',
  keys: 1_000_000,
  envoy: { path: [] },
}

/**
 * Converts configuration files of envoyproxy/ratelimit to limits, by domain. Files with the same domain are
 * merged in order. Throws a CliError that names the line of anything that cannot be converted.
 */
export function convertEnvoyConfig(
  files: readonly { readonly name: string; readonly text: string }[],
  options: EnvoyImportOptions = {},
): ReadonlyMap<string, readonly LocatedRule[]> {
  const domains = new Map<string, { readonly location: string; readonly descriptors: YamlValue[] }>()
  for (const { name, text } of files) {
    const { domain, descriptors } = YamlValue.parse(name, text).fields('domain', 'descriptors')
    if (domain.asString() === '') domain.fail('the file has no domain')
    if (options.domain === undefined && !isLimitName(domain.asString()))
      domain.fail(
        `the domain must ${LIMIT_NAME_REQUIREMENT}; pass --domain and use that domain in Envoy's filter`,
      )
    const merged = domains.get(domain.asString()) ?? { location: domain.location, descriptors: [] }
    merged.descriptors.push(...descriptors.asList())
    domains.set(domain.asString(), merged)
    if (options.domain !== undefined && domains.size > 1) domain.fail('--domain requires files of one domain')
  }
  return new Map(
    Array.from(domains, ([domain, { location, descriptors }]) => {
      const rules = withUniqueNames([
        { rule: SHARED_COUNTERS_RULE, location },
        ...convertDescriptors(descriptors, [], options),
      ])
      return [options.domain ?? domain, rules]
    }),
  )
}

function* convertDescriptors(
  descriptors: readonly YamlValue[],
  parentPath: readonly DescriptorStep[],
  options: EnvoyImportOptions,
): Generator<LocatedRule, void, undefined> {
  const siblings = new Map<string, string>()
  let wildcardCount = 0
  for (const descriptor of descriptors) {
    const fields = descriptor.fields(
      ...(['key', 'value', 'rate_limit', 'descriptors', 'shadow_mode', 'share_threshold'] as const),
      ...(['quota_mode', 'detailed_metric', 'value_to_metric', 'metadata'] as const),
    )
    if (parentPath.length === DESCRIPTOR_DEPTH_MAX)
      descriptor.fail(`descriptors can be nested at most ${DESCRIPTOR_DEPTH_MAX} levels deep`)
    // The service rejects a request only if all its descriptors in quota mode are over their limits.
    if (fields.quota_mode.asBoolean())
      fields.quota_mode.fail(
        'quota_mode is not supported; remove it to reject each request over this limit, or use shadow_mode to reject none',
      )
    if (!fields.metadata.isNull) options.warn?.(`${fields.metadata.location}: metadata is not sent to Envoy`)
    // These two flags only affect Envoy's metric names, so they are validated and ignored.
    fields.detailed_metric.asBoolean()
    fields.value_to_metric.asBoolean()
    const step = parseDescriptorStep(fields, wildcardCount, options)
    if (step.wildcard !== undefined) wildcardCount++
    const firstLocation = siblings.get(compositeKey(step))
    if (firstLocation !== undefined)
      descriptor.fail(`duplicate descriptor '${compositeKey(step)}', first at ${firstLocation}`)
    siblings.set(compositeKey(step), descriptor.location)
    const path = [...parentPath, step]
    const isShadow = fields.shadow_mode.asBoolean()
    const children = fields.descriptors.asList()
    // A leaf without a limit is kept, because it exempts its requests from a less specific descriptor.
    if (!fields.rate_limit.isNull || children.length === 0)
      yield { rule: convertRateLimit(fields.rate_limit, path, isShadow), location: descriptor.location }
    yield* convertDescriptors(children, path, options)
  }
}

function parseDescriptorStep(
  fields: Readonly<Record<'key' | 'value' | 'share_threshold', YamlValue>>,
  order: number,
  { wildcards }: EnvoyImportOptions,
): DescriptorStep {
  const key = boundedText(fields.key)
  const value = boundedText(fields.value)
  if (key === '') fields.key.fail('the descriptor has no key')
  const step = value === '' ? { key } : { key, value }
  const text = compositeKey(step)
  const hasInnerStar = text.slice(0, -1).includes('*')
  if (hasInnerStar && wildcards === undefined)
    (value.includes('*') ? fields.value : fields.key).fail(
      'a * before the last character is a wildcard only in recent versions of envoyproxy/ratelimit; pass --wildcards anywhere, or --wildcards trailing to treat it as an ordinary character',
    )
  const anywhere = hasInnerStar && wildcards === 'anywhere'
  const shared = fields.share_threshold.asBoolean()
  if (anywhere || text.endsWith('*'))
    return { ...step, wildcard: { order, ...(anywhere && { anywhere }), ...(shared && { shared }) } }
  return shared ? fields.share_threshold.fail('share_threshold requires a wildcard value') : step
}

function convertRateLimit(rate: YamlValue, path: readonly DescriptorStep[], shadow: boolean): LimitRule {
  if (rate.isNull) return { name: generateLimitName(path), ...UNLIMITED, envoy: { path, unlimited: true } }
  const fields = rate.fields('unit', 'requests_per_unit', 'unlimited', 'name', 'replaces')
  const unlimited = fields.unlimited.asBoolean()
  const limit = fields.requests_per_unit.asInteger(REQUESTS_PER_UNIT_MAX)
  const unit = parseRlsUnit(fields.unit.asString().toUpperCase())
  if (unlimited && unit !== null) fields.unit.fail('an unlimited rate_limit cannot have a unit')
  if (!unlimited && unit === null)
    fields.unit.fail(`unit must be one of ${Object.keys(UNIT_WINDOWS).join(', ').toLowerCase()}`)
  const name = boundedText(fields.name)
  const replaces = fields.replaces.asList().map((item) => {
    const replacedName = boundedText(item.fields('name').name)
    return replacedName === '' || replacedName === name
      ? item.fail('replaces requires the name of another limit')
      : replacedName
  })
  if (replaces.length > REPLACES_MAX) fields.replaces.fail(`replaces can have at most ${REPLACES_MAX} names`)
  return {
    name: isLimitName(name) ? name : generateLimitName(path),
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

function boundedText(value: YamlValue): string {
  const text = value.asString()
  return text.length <= IMPORTED_TEXT_MAX
    ? text
    : value.fail(`at most ${IMPORTED_TEXT_MAX} characters are supported`)
}

function generateLimitName(path: readonly DescriptorStep[]): string {
  const name = path
    .map(compositeKey)
    .join('_')
    .replace(/[^A-Za-z0-9.-]+/g, '_')
  return name.replace(/^[^A-Za-z0-9]+/, '').slice(0, 90) || 'limit'
}

/** Appends a number to the names of imported rate limits if they are taken or reserved. */
function withUniqueNames(rules: readonly LocatedRule[]): readonly LocatedRule[] {
  const usedNames = new Set(['watch'])
  return rules.map(({ rule, location }) => {
    let { name } = rule
    for (let number = 2; usedNames.has(name); number++) name = `${rule.name.slice(0, 90)}-${number}`
    usedNames.add(name)
    return { rule: { ...rule, name }, location }
  })
}
