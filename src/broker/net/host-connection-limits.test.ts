import { expect, test } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { HostConnectionLimits } from './host-connection-limits.ts'

function limitsOf(addresses: Readonly<Record<string, readonly string[]>> = {}) {
  const { logger, lines } = recordingLogger('warn')
  const limits = new HostConnectionLimits(logger, async (name) => {
    const found = addresses[name]
    if (found === undefined) throw new Error('not found')
    return found
  })
  return { limits, lines }
}

test('returns the override of a listed address, and undefined for others', () => {
  const { limits } = limitsOf()
  const text = '10.0.0.1:5, ::ffff:10.0.0.2:6, [fe80::1]:7, fe80::2:8'
  const hosts = ['10.0.0.1', '10.0.0.2', 'fe80::1', 'fe80::2', '10.0.0.3']
  expect(hosts.map((host) => limits.limitOf(host, text))).toEqual([5, 6, 7, 8, undefined])
})

test('replaces the overrides when the config changes', () => {
  const { limits } = limitsOf()
  expect(limits.limitOf('10.0.0.1', '10.0.0.1:5')).toBe(5)
  expect(limits.limitOf('10.0.0.1', '')).toBe(undefined)
})

test('applies a host name to all its addresses and logs unresolvable names', async () => {
  const { limits, lines } = limitsOf({ 'loader.example': ['10.0.0.9', 'fe80::9'] })
  const text = 'loader.example:3,nobody.example:4'
  limits.limitOf('10.0.0.9', text)
  await nextTurn()
  expect(limits.limitOf('10.0.0.9', text)).toBe(3)
  expect(limits.limitOf('fe80::9', text)).toBe(3)
  expect(lines.length).toBe(1)
  expect(lines[0]).toContain('nobody.example')
})
