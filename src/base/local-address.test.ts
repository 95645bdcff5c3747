import { networkInterfaces } from 'node:os'
import { expect, it } from 'vitest'
import { localAddressFor } from './local-address.ts'

it('returns the loopback address for a loopback peer, and an interface address otherwise', async () => {
  expect(await localAddressFor('127.0.0.1')).toBe('127.0.0.1')
  const addresses = Object.values(networkInterfaces()).flatMap((list) => list!.map(({ address }) => address))
  expect(addresses).toContain(await localAddressFor(null))
})

it('falls back to the loopback address if the peer does not resolve', async () => {
  expect(await localAddressFor('nowhere.invalid')).toBe('127.0.0.1')
})
