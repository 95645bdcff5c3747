import { expect, test } from 'vitest'
import { normalizeAddress } from './normalize-address.ts'

test('strips the IPv4-mapped prefix from the client address of a dual-stack socket', () => {
  expect(normalizeAddress('::ffff:10.0.0.7')).toBe('10.0.0.7')
  expect(normalizeAddress('fe80::1')).toBe('fe80::1')
  expect(normalizeAddress(undefined)).toBe('')
})
