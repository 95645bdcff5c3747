import { IpNetwork } from '../../src/base/ip-network.ts'
import { parseDestination } from '../../src/egress/destination.ts'
import { EgressPolicy } from '../../src/egress/egress-policy.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const OWN_PORT = 9092
const OWN_ADDRESSES = ['127.0.0.1', '::1', '10.0.0.5', '2a00:1450::5']
const URL_MAX = 4_096

/** IANA special-purpose networks and addresses reserved by cloud providers. */
const NON_PUBLIC = [
  ...['0.0.0.0/8', '10.0.0.0/8', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16', '172.16.0.0/12'],
  ...['192.0.0.0/24', '192.0.2.0/24', '192.88.99.0/24', '192.168.0.0/16', '198.18.0.0/15', '198.51.100.0/24'],
  ...['203.0.113.0/24', '224.0.0.0/3', '168.63.129.16/32'],
  ...['::/3', '4000::/2', '8000::/1', '2001::/23', '2001:db8::/32', '2002::/16', '3fff::/20'],
]
/** Networks that no setting can allow. */
const ALWAYS_BLOCKED = [
  ...[
    '0.0.0.0/8',
    '169.254.0.0/16',
    '224.0.0.0/3',
    '100.100.100.200/32',
    '168.63.129.16/32',
    '192.0.0.192/32',
  ],
  ...[
    'fe80::/10',
    'ff00::/8',
    '64:ff9b:1::/48',
    '2001::/32',
    '2002::/16',
    'fd00:ec2::/32',
    'fd20:ce::254/128',
  ],
  ...['fd00:c1::a9fe:a9fe/128', 'fd00:a9fe:a9fe::1/128', 'fd00:42::42/128', 'fd00:100::100:200/128'],
]
const ALLOWED = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '0.0.0.0/0',
  '::/0',
  'fd00::/8',
  '64:ff9b::/96',
  '8.8.8.8/32',
  '::1/128',
]

const HOSTS = [
  ...['a.example', 'A.Example.', 'localhost', 'xn--mnchen-3ya.example', 'münchen.example', 'a_b.example'],
  ...[
    '127.1',
    '0x7f.0.0.1',
    '2130706433',
    '017700000001',
    '0',
    '①②⑦.0.0.1',
    '127。0。0。1',
    '%31%32%37.0.0.1',
  ],
  ...[
    '[::1]',
    '[::ffff:127.0.0.1]',
    '[::ffff:7f00:1]',
    '[0:0:0:0:0:0:0:1]',
    '[fe80::1]',
    '[64:ff9b::7f00:1]',
  ],
  ...[
    '[::127.0.0.1]',
    '[2002:7f00:1::]',
    '169.254.169.254',
    '8.8.8.8',
    '[2a00:1450::1]',
    '1.2.3.4.',
    '256.1.1.1',
  ],
]
const PORTS = ['', '', '', ':443', ':80', ':9092', ':8443', ':0', ':65536', ':0443', ':']
const PATHS = [
  '',
  '/',
  '/hook?x=1',
  '/a/../b',
  '?x',
  '/#',
  '/#a',
  '/%',
  '/ü \t\n',
  '\\x',
  '/@b',
  '//c.example/',
]
const SCHEMES = [
  'https://',
  'https://',
  'http://',
  'HTTPS:',
  'https:/\\',
  'ftp://',
  'file://',
  '//',
  ' https://',
  '',
]
const USERS = ['', '', '', '', '', 'a@', 'a:b@', ':@', '@']

/**
 * Fuzzes SSRF protection. URLs must be parsed as a browser parses them, and only allowed addresses may be
 * reachable.
 */
export const destinations: FuzzTarget = {
  name: 'destinations',
  weight: 1,
  run(random, inputs) {
    const text = randomUrl(random)
    inputs.set('url', Buffer.from(text))
    const destination = parseDestination(text)
    const url = urlOf(text)
    const isUsable = text.length <= URL_MAX && /^https?:/.test(url?.href ?? '') && hasValidHost(url!)
    invariant(isUsable === (typeof destination !== 'string'), `${text}: expected usable to be ${isUsable}`)
    const address =
      random.chance(0.5) || typeof destination === 'string' ? randomAddress(random) : literalIn(url!)
    const outcome = typeof destination === 'string' ? 'refused' : 'taken'
    if (typeof destination !== 'string') {
      const actualUrl = new URL(destination.origin + destination.path)
      // In a normalized URL, an @ before the path always ends a login.
      const expectedUrl = url!.href
        .replace(/#.*/s, '')
        .replace(/^(https?:\/\/)[^/]*@/, '$1')
        .replace(/^(https?:\/\/[^/:]*)\.(?=[:/])/, '$1')
      invariant(actualUrl.href === expectedUrl, `${text} was parsed as ${actualUrl.href}`)
      invariant(
        destination.port === Number(url!.port || (destination.isTls ? 443 : 80)),
        'the port must match the URL',
      )
    }
    if (address === null) return outcome
    const service = { isTls: random.chance(0.7), port: random.pick([443, 443, 80, OWN_PORT]) }
    const allowed = ALLOWED.filter(() => random.chance(0.15))
    inputs.set('reached', Buffer.from(JSON.stringify({ address, service, allowed })))
    const own = { ports: () => [OWN_PORT], addresses: () => OWN_ADDRESSES }
    const rules = new EgressPolicy(
      allowed.map((network) => IpNetwork.parse(network)!),
      own,
    )
    const mayReach = rules.isAllowed(service, [address])
    const expected = isAllowed(numberOf(address), service, allowed)
    invariant(
      mayReach === expected,
      `wrong result ${mayReach} for ${address} with allowed networks ${allowed}`,
    )
    return `${outcome}, ${mayReach ? 'open' : 'closed'}`
  },
}

function urlOf(text: string): URL | null {
  try {
    return new URL(text)
  } catch {
    return null
  }
}

/** Returns whether the host is an IP address or a name without empty labels. A trailing dot is allowed. */
function hasValidHost({ hostname }: URL): boolean {
  return hostname
    .split('.')
    .slice(0, -1)
    .every((part) => part !== '')
}

function randomUrl(random: Random): string {
  const text = `${random.pick(SCHEMES)}${random.pick(USERS)}${random.pick(HOSTS)}${random.pick(PORTS)}${random.pick(PATHS)}`
  if (random.chance(0.01)) return text + 'x'.repeat(URL_MAX)
  return random.chance(0.2) ? mutated(random, Buffer.from(text)).toString() : text
}

/** Returns the IP address in a URL, or null if the host is a name. */
function literalIn({ hostname: host }: URL): string | null {
  if (host.startsWith('[')) return host.slice(1, -1)
  return /^\d+(?:\.\d+){3}$/.test(host) ? host : null
}

/** Generates an address at or near a network boundary. */
function randomAddress(random: Random): string {
  const { first, last } = blockOf(
    random.pick([...NON_PUBLIC, ...ALWAYS_BLOCKED, ...ALLOWED, '64:ff9b::a00:0/104']),
  )
  const number = random.pick([first, last, first - 1n, last + 1n, first + BigInt(random.below(2 ** 32))])
  return textOf(((number % SPACE) + SPACE) % SPACE)
}

/* The model represents addresses as 128-bit integers, with IPv4 in its IPv6-mapped form. */
const SPACE = 1n << 128n
const IPV4_FIRST = 0xffff_0000_0000n
const IPV4_LAST = 0xffff_ffff_ffffn
const NAT64_FIRST = 0x64_ff9bn << 96n
const LOOPBACK_IPV4 = IPV4_FIRST + 0x7f00_0001n

interface Block {
  readonly first: bigint
  readonly last: bigint
}

function numberOf(address: string): bigint {
  if (!address.includes(':'))
    return address.split('.').reduce((sum, byte) => sum * 256n + BigInt(byte), 0n) + IPV4_FIRST
  // `URL` normalizes the address to hexadecimal groups.
  const { hostname } = new URL(`http://[${address}]`)
  const [head = [], tail] = hostname
    .slice(1, -1)
    .split('::')
    .map((part) => part.split(':').filter((one) => one !== ''))
  const zeros = tail === undefined ? [] : new Array<string>(8 - head.length - tail.length).fill('0')
  return [...head, ...zeros, ...(tail ?? [])].reduce((sum, group) => sum * 65_536n + BigInt(`0x${group}`), 0n)
}

function textOf(number: bigint): string {
  if (number >= IPV4_FIRST && number <= IPV4_LAST)
    return [24n, 16n, 8n, 0n].map((bits) => (number >> bits) & 255n).join('.')
  const digits = number.toString(16).padStart(32, '0')
  return digits.match(/.{4}/g)!.join(':')
}

function blockOf(network: string): Block {
  const [address = '', length] = network.split('/')
  const bits = BigInt((address.includes(':') ? 128 : 32) - Number(length))
  const first = (numberOf(address) >> bits) << bits
  return { first, last: first + (1n << bits) - 1n }
}

/** Returns whether an address is in one of the networks. IPv6 networks never match IPv4 addresses. */
function isInNetworks(number: bigint, networks: readonly string[]): boolean {
  const isIpv4 = number >= IPV4_FIRST && number <= IPV4_LAST
  return networks.some((network) => {
    const { first, last } = blockOf(network)
    return network.includes(':') !== isIpv4 && number >= first && number <= last
  })
}

function isAllowed(
  number: bigint,
  service: { readonly isTls: boolean; readonly port: number },
  allowed: readonly string[],
): boolean {
  if (number === 1n)
    return (
      (service.port !== OWN_PORT && isInNetworks(LOOPBACK_IPV4, allowed)) ||
      (service.port !== OWN_PORT && isInNetworks(1n, allowed))
    )
  if (number < 1n << 32n || isInNetworks(number, ALWAYS_BLOCKED)) return false
  if (number >= NAT64_FIRST && number < NAT64_FIRST + (1n << 32n))
    return isInNetworks(number, allowed) && isAllowed(number - NAT64_FIRST + IPV4_FIRST, service, allowed)
  const isLocal =
    isInNetworks(number, ['127.0.0.0/8']) || OWN_ADDRESSES.some((own) => numberOf(own) === number)
  if (service.port === OWN_PORT && isLocal) return false
  return (
    isInNetworks(number, allowed) ||
    (service.isTls && service.port === 443 && !isInNetworks(number, NON_PUBLIC))
  )
}
