import { describe, expect, it } from 'vitest'
import { envoyLimits } from './envoy-limits.ts'

const minute = (count: number) => ({ unit: 'minute', requests_per_unit: count })
const read = (...descriptors: unknown[]) => envoyLimits({ domain: 'edge', descriptors })

describe('the descriptors of Envoy’s ratelimit service', () => {
  it('become limits by all keys on the way to them', () => {
    const login = {
      key: 'path',
      value: '/login',
      shadow_mode: true,
      rate_limit: { ...minute(3), name: 'logins' },
    }
    const tree = { key: 'tenant', descriptors: [login] }
    const fixed = { algorithm: 'fixed_window', window: '1m' }
    expect(read(tree, { key: 'remote_address', rate_limit: { ...minute(10), unit: 'SECOND' } })).toEqual({
      domain: 'edge',
      rules: [
        { name: 'logins', ...fixed, limit: 3, match: { tenant: '*', path: '/login' }, shadow: true },
        { name: 'remote_address', ...fixed, window: '1s', limit: 10, match: { remote_address: '*' } },
      ],
      problems: [],
    })
  })

  it('are asked only where none fits better', () => {
    const all = { key: 'user', rate_limit: minute(10) }
    const login = { key: 'user', descriptors: [{ key: 'path', value: '/login', rate_limit: minute(2) }] }
    const vip = { key: 'user', value: 'vip', rate_limit: { unlimited: true } }
    const guests = { key: 'user', value: 'guest*', rate_limit: minute(2) }
    const guest = { key: 'user', value: 'guest-1', rate_limit: minute(20) }
    expect(read(all, login, vip, guests, guest)).toMatchObject({
      rules: [
        { name: 'user', limit: 10 },
        { name: 'user_path_login', limit: 2, replaces: ['user'] },
        { name: 'user_vip', limit: 1_000_000_000, window: '1s', replaces: ['user'] },
        { name: 'user_guest_', limit: 2, replaces: ['user'] },
        { name: 'user_guest-1', limit: 20, replaces: ['user', 'user_guest_'] },
      ],
      problems: [],
    })
    expect(read({ ...vip, value: 'other' })).toMatchObject({ rules: [], problems: [] })
    expect(read(all, all)).toMatchObject({
      rules: [],
      problems: ['user: duplicate of descriptor user', 'user: duplicate of descriptor user'],
    })
  })

  it.each([
    [{ key: 'a', rate_limit: minute(0) }, 'a: limit must be an integer from 1'],
    [
      { key: 'a', rate_limit: { unit: 'blink', requests_per_unit: 1 } },
      'a: rate_limit.unit must be one of second',
    ],
    [
      { key: 'a', rate_limit: { ...minute(1), replaces: [] } },
      'a: the rate_limit field replaces is not supported',
    ],
    [
      { key: 'a', share_threshold: true, rate_limit: minute(1) },
      'a: the descriptor field share_threshold is not',
    ],
    [
      { key: 'a', descriptors: [{ key: 'a', rate_limit: minute(1) }] },
      'a, a: a nested descriptor repeats the key',
    ],
    [
      { key: '__proto__', rate_limit: minute(1) },
      '__proto__: match must be an object with 1 to 16 string values',
    ],
    [{ value: 'a' }, 'top level: a descriptor has no key'],
    [7, 'top level: a descriptor has no key'],
  ])('name what has no like here: %j', (descriptor, problem) => {
    expect(read(descriptor)).toMatchObject({ rules: [], problems: [expect.stringContaining(problem)] })
  })

  it('are in a domain', () => {
    for (const none of [null, [], 'text', { domain: 'a' }, { descriptors: [] }])
      expect(envoyLimits(none)).toBe('the file must contain a domain and a list of descriptors')
  })
})
