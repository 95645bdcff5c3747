import { expect, it } from 'vitest'
import { IpNetwork } from '../base/ip-network.ts'
import { AddressRules } from './address-rules.ts'

const HTTPS = { isTls: true, port: 443 }
const PUBLIC = ['93.184.216.34', '8.8.8.8', '100.63.0.1', '172.32.0.1', '2606:2800:220:1::1', '2a00:1450::1']
/** One address of each network that is not public. */
const PRIVATE = [
  ...[
    '10.1.2.3',
    '100.64.0.1',
    '127.0.0.1',
    '172.16.0.1',
    '172.31.255.255',
    '192.0.0.8',
    '192.0.2.1',
    '192.88.99.1',
  ],
  ...[
    '192.168.1.1',
    '198.18.0.1',
    '198.19.255.255',
    '198.51.100.1',
    '203.0.113.1',
    '::1',
    '100::1',
    '2001:db8::1',
  ],
  ...[
    '2001:2::1',
    '3fff::1',
    '5f00::1',
    'fc00::1',
    'fd12::1',
    'fec0::1',
    '64:ff9b::808:808',
    '::ffff:10.0.0.1',
  ],
]
/** Services of clouds for their machines, and what is no address of one machine. */
const NEVER = [
  ...['169.254.169.254', '169.254.170.2', '100.100.100.200', '168.63.129.16', '192.0.0.192', 'fd00:ec2::254'],
  ...[
    'fd20:ce::254',
    'fd00:c1::a9fe:a9fe',
    'fd00:a9fe:a9fe::1',
    'fd00:42::42',
    '0.0.0.0',
    '0.1.2.3',
    '224.0.0.1',
  ],
  ...[
    '240.0.0.1',
    '255.255.255.255',
    '::',
    '::8.8.8.8',
    '64:ff9b:1::808:808',
    '2001::1',
    '2002:808:808::1',
    'fe80::1',
    'ff02::1',
  ],
  ...[
    '::ffff:169.254.169.254',
    '64:ff9b::a9fe:a9fe',
    '2002:a9fe:a9fe::1',
    'fe80::a9fe:a9fe',
    'no address',
    '',
  ],
]

function rules(allowed: readonly string[] = [], ports: readonly number[] | null = []): AddressRules {
  const own = { ports: () => ports, addresses: () => ['10.0.0.5', '8.8.8.8', 'fd12::5', 'fe80::5%eth0'] }
  return new AddressRules(
    allowed.map((text) => IpNetwork.of(text)!),
    own,
  )
}

it('public addresses are reached by https at port 443, and by nothing else', () => {
  for (const address of PUBLIC) {
    expect(rules().mayReach(HTTPS, [address]), address).toBe(true)
    for (const service of [
      { isTls: true, port: 8443 },
      { isTls: true, port: 80 },
      { isTls: false, port: 80 },
      { isTls: false, port: 443 },
    ])
      expect(rules().mayReach(service, [address]), address).toBe(false)
  }
})

it('private addresses are not reached, nor names that have one among others', () => {
  for (const address of [...PRIVATE, ...NEVER]) {
    expect(rules().mayReach(HTTPS, [address]), address).toBe(false)
    expect(rules().mayReach(HTTPS, [...PUBLIC, address]), address).toBe(false)
  }
})

it('allowed networks are reached in any way, but for what no setting opens', () => {
  const all = rules(['0.0.0.0/0', '::/0'])
  for (const address of [...PUBLIC, ...PRIVATE])
    expect(all.mayReach({ isTls: false, port: 8080 }, [address]), address).toBe(true)
  for (const address of NEVER) expect(all.mayReach(HTTPS, [address]), address).toBe(false)
  expect(rules(['10.0.0.0/8']).mayReach(HTTPS, ['10.0.0.1', '192.168.0.1'])).toBe(false)
})

it('NAT64 leads to what would be reached by IPv4, where it is allowed', () => {
  const translated = rules(['64:ff9b::/96'])
  expect(translated.mayReach(HTTPS, ['64:ff9b::8.8.4.4'])).toBe(true)
  expect(translated.mayReach(HTTPS, ['64:ff9b::10.0.0.1'])).toBe(false)
  expect(translated.mayReach({ isTls: false, port: 80 }, ['64:ff9b::8.8.4.4'])).toBe(false)
})

it("the broker's own ports are closed at all addresses of its machine, and all ports while it opens them", () => {
  const own = ['127.0.0.1', '127.9.9.9', '::1', '10.0.0.5', '8.8.8.8', 'fd12::5', '::ffff:10.0.0.5']
  const all = ['0.0.0.0/0', '::/0']
  for (const address of own) {
    expect(rules(all, [443, 9092]).mayReach(HTTPS, [address]), address).toBe(false)
    expect(rules(all, [9092]).mayReach(HTTPS, [address]), address).toBe(true)
    expect(rules(all, null).mayReach(HTTPS, [address]), address).toBe(false)
  }
  expect(rules(all, [443]).mayReach(HTTPS, ['10.0.0.6'])).toBe(true)
})

it('whoever may not reach a URL is told how to change that, by what the URL says alone', () => {
  const tell = (host: string, allowed: readonly string[] = [], port = 3000) =>
    rules(allowed, [9092]).problemOf({ isTls: false, port, host })
  for (const host of ['127.0.0.1', '127.9.9.9', '::1', 'localhost', 'api.localhost.'])
    expect(tell(host), host).toMatch(/start the broker with --set egress.allowed.networks=127.0.0.0\/8$/)
  expect(tell('10.1.2.3')).toMatch(/To allow 10.1.2.3,.*=10.1.2.3$/)
  expect(tell('inside.example')).toMatch(/To allow inside.example,.*=<cidr>$/)
  for (const allowed of [[], ['0.0.0.0/0']])
    expect(tell('169.254.169.254', allowed)).toBe(
      'webhook URL blocked: 169.254.169.254 is a cloud metadata, link-local or reserved address, which no setting can allow (SSRF protection)',
    )
  expect(tell('127.0.0.1', ['127.0.0.0/8'], 9092)).toContain(
    "port 9092 on 127.0.0.1 is one of this broker's own listeners",
  )
  expect(tell('127.0.0.1', [], 9092)).toBe(tell('127.0.0.1'))
})
