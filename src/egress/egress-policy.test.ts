import { expect, it } from 'vitest'
import { IpNetwork } from '../base/ip-network.ts'
import { EgressPolicy } from './egress-policy.ts'

const HTTPS = { isTls: true, port: 443 }
const PUBLIC = ['93.184.216.34', '8.8.8.8', '100.63.0.1', '172.32.0.1', '2606:2800:220:1::1', '2a00:1450::1']
/** Addresses from each non-public range. */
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
/** Cloud metadata endpoints, and link-local, multicast, reserved or invalid addresses. */
const ALWAYS_BLOCKED = [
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

function rules(allowed: readonly string[] = [], ports: readonly number[] | null = []): EgressPolicy {
  const local = { ports: () => ports, addresses: () => ['10.0.0.5', '8.8.8.8', 'fd12::5', 'fe80::5%eth0'] }
  return new EgressPolicy(
    allowed.map((text) => IpNetwork.parse(text)!),
    local,
  )
}

it('allows public addresses only over HTTPS on port 443', () => {
  for (const address of PUBLIC) {
    expect(rules().isAllowed(HTTPS, [address]), address).toBe(true)
    for (const service of [
      { isTls: true, port: 8443 },
      { isTls: true, port: 80 },
      { isTls: false, port: 80 },
      { isTls: false, port: 443 },
    ])
      expect(rules().isAllowed(service, [address]), address).toBe(false)
  }
})

it('blocks a host if any of its addresses is private', () => {
  for (const address of [...PRIVATE, ...ALWAYS_BLOCKED]) {
    expect(rules().isAllowed(HTTPS, [address]), address).toBe(false)
    expect(rules().isAllowed(HTTPS, [...PUBLIC, address]), address).toBe(false)
  }
})

it('permits any scheme and port in allowed networks, except for always-blocked addresses', () => {
  const allowAll = rules(['0.0.0.0/0', '::/0'])
  for (const address of [...PUBLIC, ...PRIVATE])
    expect(allowAll.isAllowed({ isTls: false, port: 8080 }, [address]), address).toBe(true)
  for (const address of ALWAYS_BLOCKED) expect(allowAll.isAllowed(HTTPS, [address]), address).toBe(false)
  expect(rules(['10.0.0.0/8']).isAllowed(HTTPS, ['10.0.0.1', '192.168.0.1'])).toBe(false)
})

it('applies the IPv4 rules to addresses in an allowed NAT64 network', () => {
  const translated = rules(['64:ff9b::/96'])
  expect(translated.isAllowed(HTTPS, ['64:ff9b::8.8.4.4'])).toBe(true)
  expect(translated.isAllowed(HTTPS, ['64:ff9b::10.0.0.1'])).toBe(false)
  expect(translated.isAllowed({ isTls: false, port: 80 }, ['64:ff9b::8.8.4.4'])).toBe(false)
})

it("blocks the broker's own ports on all local addresses, and all local ports during startup", () => {
  const local = ['127.0.0.1', '127.9.9.9', '::1', '10.0.0.5', '8.8.8.8', 'fd12::5', '::ffff:10.0.0.5']
  const allowAll = ['0.0.0.0/0', '::/0']
  for (const address of local) {
    expect(rules(allowAll, [443, 9092]).isAllowed(HTTPS, [address]), address).toBe(false)
    expect(rules(allowAll, [9092]).isAllowed(HTTPS, [address]), address).toBe(true)
    expect(rules(allowAll, null).isAllowed(HTTPS, [address]), address).toBe(false)
  }
  expect(rules(allowAll, [443]).isAllowed(HTTPS, ['10.0.0.6'])).toBe(true)
})

it('explains how to allow a blocked URL, using only information from the URL', () => {
  const errorFor = (host: string, allowed: readonly string[] = [], port = 3000) =>
    rules(allowed, [9092]).blockedReason({ isTls: false, port, host })
  for (const host of ['127.0.0.1', '127.9.9.9', '::1', 'localhost', 'api.localhost.'])
    expect(errorFor(host), host).toMatch(/start the broker with --set egress.allowed.networks=127.0.0.0\/8$/)
  expect(errorFor('10.1.2.3')).toMatch(/To allow 10.1.2.3,.*=10.1.2.3$/)
  expect(errorFor('inside.example')).toMatch(/To allow inside.example,.*=<cidr>$/)
  for (const allowed of [[], ['0.0.0.0/0']])
    expect(errorFor('169.254.169.254', allowed)).toBe(
      'webhook URL blocked: 169.254.169.254 is a cloud metadata, link-local or reserved address, which no setting can allow (SSRF protection)',
    )
  expect(errorFor('127.0.0.1', ['127.0.0.0/8'], 9092)).toContain(
    "port 9092 on 127.0.0.1 is one of this broker's own listeners",
  )
  expect(errorFor('127.0.0.1', [], 9092)).toBe(errorFor('127.0.0.1'))
})
