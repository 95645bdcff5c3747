import { describe, expect, it } from 'vitest'
import { convertEnvoyConfig, type EnvoyImportOptions } from './envoy-config.ts'

const RATE = 'rate_limit: { unit: minute, requests_per_unit: 3 }'

function domainsOf(texts: readonly string[], options?: EnvoyImportOptions) {
  return convertEnvoyConfig(
    texts.map((text, index) => ({ name: `${index}.yaml`, text })),
    options,
  )
}

/**
 * Converts an envoyproxy/ratelimit config file whose descriptors start on line 3. Returns its rate limits,
 * except `envoy.counters`.
 */
function rulesOf(descriptors: string, options?: EnvoyImportOptions) {
  const rules = domainsOf([`domain: edge\ndescriptors:\n${descriptors}`], options).get('edge')!
  return rules.slice(1).map(({ rule }) => rule)
}

describe('envoyproxy/ratelimit config conversion', () => {
  it('imports a descriptor with metadata, and warns that it is not sent', () => {
    const warnings: string[] = []
    const rules = rulesOf(`- key: a\n  metadata: { b: { c: d } }\n  ${RATE}`, {
      warn: (text) => warnings.push(text),
    })
    expect(rules).toMatchObject([{ limit: 3 }])
    expect(warnings).toEqual(['0.yaml:4: metadata is not sent to Envoy'])
  })

  it('creates one limit per rate_limit and per leaf descriptor', () => {
    const rules = rulesOf(`
- key: tenant
  descriptors:
    - { key: path, value: /login, shadow_mode: yes, rate_limit: { unit: MONTH, requests_per_unit: 1_000, name: logins } }
    - { key: path, value: /health }
    - { key: path, value: /health/, rate_limit: { unit: second } }`)
    const path = [{ key: 'tenant' }, { key: 'path', value: '/login' }]
    expect(rules).toMatchObject([
      { name: 'logins', limit: 1_000, window: '30d', shadow: true, envoy: { path, name: 'logins' } },
      { name: 'tenant_path_health', envoy: { unlimited: true } },
      { name: 'tenant_path_health_', limit: 0, window: '1s' },
    ])
  })

  it('generates unique, non-reserved names', () => {
    const rules = rulesOf('- { key: watch }\n- { key: envoy.counters }\n- { key: ":" }\n- { key: "/" }')
    expect(rules.map(({ name }) => name)).toEqual(['watch-2', 'envoy.counters-2', 'limit', 'limit-2'])
  })

  it('keeps the spelling of values, and resolves aliases and merge keys', () => {
    const rules = rulesOf(`- &base { key: a, value: 010, ${RATE} }\n- { <<: *base, value: no }`)
    expect(rules).toMatchObject(
      ['010', 'no'].map((value) => ({ limit: 3, envoy: { path: [{ key: 'a', value }] } })),
    )
  })

  it('supports multiple files and domains', () => {
    const files = ['a', 'b', 'a'].map(
      (domain, index) => `{ domain: ${domain}, descriptors: [{ key: k${index} }] }`,
    )
    const names = Array.from(domainsOf(files), ([domain, rules]) => [
      domain,
      ...rules.map(({ rule }) => rule.name),
    ])
    expect(names).toEqual([
      ['a', 'envoy.counters', 'k0', 'k2'],
      ['b', 'envoy.counters', 'k1'],
    ])
    expect(() => domainsOf([files[0]!, files[0]!])).toThrow(
      "1.yaml:1: duplicate descriptor 'k0', first at 0.yaml:1",
    )
    expect(() => domainsOf(files, { domain: 'c' })).toThrow('1.yaml:1: --domain requires files of one domain')
  })

  it.each([
    ['- key: a\n  valeu: b', "4: unknown key 'valeu'"],
    ['- key: a\n  rate_limit:\n    unit: day\n    shadow_mode: true', "6: unknown key 'shadow_mode'"],
    ['- key: a\n  key: b', '4: invalid YAML'],
    ['- key: a\n---\ndomain: b', '4: invalid YAML'],
    ['- key: a\n  quota_mode: true', '4: quota_mode is not supported'],
    ['- key: a\n  value: /a/*/b', '4: a * before the last character'],
    ['- key: a\n  value: b\n  share_threshold: true', '5: share_threshold requires a wildcard'],
    ['- { key: a, value: b }\n- { key: a_b }', "4: duplicate descriptor 'a_b'"],
    ['- value: a', '3: the descriptor has no key'],
    ['- 7', '3: expected a mapping'],
    ['- key: a\n  descriptors: b', '4: expected a list'],
    ['- key: a\n  value: [b]', '4: expected a string'],
    ['- key: a\n  value: !!binary aGk=', '4: YAML tags'],
    ['- key: a\n  value: "null"', '4: the quoted string "null"'],
    [`- key: a\n  value: ${'b'.repeat(257)}`, '4: at most 256 characters'],
    ['- key: a\n  shadow_mode: "true"', '4: expected true or false'],
    ['- key: a\n  rate_limit: { unit: minutes }', '4: unit must be one of second, minute'],
    ['- key: a\n  rate_limit: { unit: day, unlimited: true }', '4: an unlimited rate_limit'],
    ['- key: a\n  rate_limit: { unit: day, requests_per_unit: 010 }', '4: expected a decimal integer'],
    ['- key: a\n  rate_limit: { unit: day, requests_per_unit: 4294967296 }', '4: expected a decimal integer'],
    ['- key: a\n  rate_limit: { unit: day, name: n, replaces: [{ name: n }] }', '4: replaces requires'],
    [`- &a { key: a, ${RATE} }\n- { <<: *a, key: b, ${RATE} }`, '4: rate_limit is also set by a merge key'],
    ['- &a { key: a }\n- { key: b, <<: *a }', '4: a merge key (<<) must be the first key'],
    ['- &a { key: a, descriptors: [*a] }', '3: descriptors can be nested at most 16 levels'],
  ])('rejects %j and reports the line number', (descriptors, message) => {
    expect(() => rulesOf(descriptors)).toThrow(`0.yaml:${message}`)
  })

  it.each(['', '[]', 'descriptors: []', 'domain: a b'])('requires a valid domain: %j', (text) => {
    expect(() => domainsOf([text])).toThrow(/^0.yaml:1: .*domain/)
  })
})
