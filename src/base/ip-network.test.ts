import { BlockList, isIP, isIPv4 } from 'node:net'
import { expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { IpNetwork, parseIpAddress } from './ip-network.ts'

const group = fc.oneof(
  fc.constant('0'),
  fc.constant('ffff'),
  fc.integer({ min: 0, max: 0xffff }).map((n) => n.toString(16)),
)
const address = fc.oneof(
  fc.ipV4(),
  fc.ipV6(),
  fc.array(group, { minLength: 8, maxLength: 8 }).map((groups) => groups.join(':')),
)

it('accepts the same addresses as net.isIP', () => {
  const text = fc.oneof(address, fc.stringMatching(/^[0-9a-f:.]{0,24}$/))
  fc.assert(
    fc.property(text, (input) => {
      expect(parseIpAddress(input) !== null, input).toBe(isIP(input) !== 0)
    }),
    { numRuns: 2_000 },
  )
  expect(parseIpAddress('1:2::3.4.5.6')).toEqual([0, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 3, 4, 5, 6])
})

/** Returns an address that differs in one bit. Two random addresses would rarely share a prefix. */
function neighborOf(input: string, index: number): string {
  const bytes = [...parseIpAddress(input)!]
  bytes[index % bytes.length]! ^= 1
  return bytes.length === 4
    ? bytes.join('.')
    : Buffer.from(bytes)
        .toString('hex')
        .replace(/....(?=.)/g, '$&:')
}

it('matches the same addresses as net.BlockList', () => {
  const plain = address.filter((input) => isIPv4(input) === (parseIpAddress(input)!.length === 4))
  fc.assert(
    fc.property(plain, plain, fc.nat(128), fc.nat(15), (input, other, length, index) => {
      const family = isIPv4(input) ? 'ipv4' : 'ipv6'
      const bits = family === 'ipv4' ? length % 33 : length
      const network = IpNetwork.parse(`${input}/${bits}`)!
      const model = new BlockList()
      model.addSubnet(input, bits, family)
      for (const candidate of [input, neighborOf(input, index), other]) {
        const isInNetwork = isIPv4(candidate) === isIPv4(input) && model.check(candidate, family)
        expect(network.contains(parseIpAddress(candidate)!), `${candidate} in ${input}/${bits}`).toBe(
          isInNetwork,
        )
      }
    }),
    { numRuns: 2_000 },
  )
})

it('treats an IPv4-mapped IPv6 address as IPv4', () => {
  expect(parseIpAddress('::ffff:7f00:1')).toEqual([127, 0, 0, 1])
  expect(IpNetwork.parse('127.0.0.0/8')!.contains(parseIpAddress('::FFFF:127.1.2.3')!)).toBe(true)
})

it('does not treat an IPv4-compatible IPv6 address as IPv4', () => {
  expect(parseIpAddress('::1.2.3.4')).toEqual([...new Array(12).fill(0), 1, 2, 3, 4])
})

it('rejects invalid CIDR notation', () => {
  for (const text of [
    '',
    '10/8',
    '10.0.0.0/33',
    '10.0.0.0/',
    '10.0.0.0/8/8',
    '::/129',
    '::/-1',
    'fe80::1%eth0',
    '01.2.3.4',
    '::ffff:010.0.0.1',
    '*',
  ])
    expect(IpNetwork.parse(text), text).toBeNull()
})
