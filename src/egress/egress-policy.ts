import { type IpAddress, IpNetwork, parseIpAddress } from '../base/ip-network.ts'

function parseNetworks(...texts: readonly string[]): readonly IpNetwork[] {
  return texts.map((text) => new IpNetwork(text))
}

/**
 * Networks that no setting can allow: cloud metadata services, and addresses that do not identify a single
 * host.
 */
const ALWAYS_BLOCKED = parseNetworks(
  '0.0.0.0/8',
  // Link-local: the metadata service of most clouds, which exposes the instance's credentials.
  '169.254.0.0/16',
  'fe80::/10',
  // The metadata services of Alibaba, Azure and Oracle (IPv4), and of AWS, Google, Oracle, Akamai, Scaleway
  // and Alibaba (IPv6).
  '100.100.100.200',
  '168.63.129.16',
  '192.0.0.192',
  'fd00:ec2::/32',
  'fd20:ce::254',
  'fd00:c1::a9fe:a9fe',
  'fd00:a9fe:a9fe::1',
  'fd00:42::42',
  'fd00:100::100:200',
  // Multicast, reserved, broadcast.
  '224.0.0.0/4',
  '240.0.0.0/4',
  'ff00::/8',
  // IPv6 ranges that embed an arbitrary IPv4 address: IPv4-compatible, local-use NAT64, Teredo and 6to4.
  '::/96',
  '64:ff9b:1::/48',
  '2001::/32',
  '2002::/16',
)

/**
 * The well-known NAT64 prefix. The last four bytes of such an address are the target IPv4 address (RFC 6052).
 */
const NAT64 = new IpNetwork('64:ff9b::/96')

/**
 * The non-public IPv4 networks from IANA's special-purpose registry, other than those in `ALWAYS_BLOCKED`.
 */
const PRIVATE_IPV4 = parseNetworks(
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '172.16.0.0/12',
  '192.0.0.0/24',
  '192.0.2.0/24',
  '192.88.99.0/24',
  '192.168.0.0/16',
  '198.18.0.0/15',
  '198.51.100.0/24',
  '203.0.113.0/24',
)

/**
 * The IPv6 global unicast range. `SPECIAL_IPV6` lists its non-public parts: IETF protocol assignments and
 * documentation.
 */
const GLOBAL_IPV6 = new IpNetwork('2000::/3')
const SPECIAL_IPV6 = parseNetworks('2001::/23', '2001:db8::/32', '3fff::/20')

const LOOPBACK_IPV4: IpAddress = [127, 0, 0, 1]
const LOOPBACK_IPV6 = new IpNetwork('::1')
const LOOPBACK = parseNetworks('127.0.0.0/8')
/** Matches `localhost` and its subdomains (RFC 6761, section 6.3). */
const LOCALHOST = /(?:^|\.)localhost\.?$/i

const HTTPS_PORT = 443

function isIn(address: IpAddress, networks: readonly IpNetwork[]): boolean {
  return networks.some((network) => network.contains(address))
}

function isPublic(address: IpAddress): boolean {
  if (address.length === LOOPBACK_IPV4.length) return !isIn(address, PRIVATE_IPV4)
  return GLOBAL_IPV6.contains(address) && !isIn(address, SPECIAL_IPV6)
}

/** This broker's own listeners, which outbound requests must not reach. */
export interface BrokerListeners {
  /**
   * Returns the listening ports, or null while the listeners are starting and any port could be among them.
   */
  ports(): readonly number[] | null
  /** Returns the IP addresses of this host. */
  addresses(): readonly string[]
}

/** The port of a URL, and whether the URL uses TLS. */
export interface TargetPort {
  readonly isTls: boolean
  readonly port: number
}

/**
 * Decides which addresses a user-supplied URL may reach (SSRF protection). Allows HTTPS on port 443 to public
 * addresses, and any scheme and port within `egress.allowed.networks`. The broker's own listeners and cloud
 * metadata services are always blocked.
 */
export class EgressPolicy {
  readonly #allowed: readonly IpNetwork[]
  readonly #listeners: BrokerListeners
  readonly #option: string

  /** `option` is the broker option that `allowed` comes from, for error messages. */
  constructor(allowed: readonly IpNetwork[], listeners: BrokerListeners, option = 'egress.allowed.networks') {
    this.#option = option
    this.#allowed = allowed
    this.#listeners = listeners
  }

  /** Returns whether all of a host's resolved addresses are allowed. One blocked address blocks the host. */
  isAllowed(target: TargetPort, addresses: readonly string[]): boolean {
    return addresses.every((text) => {
      const address = parseIpAddress(text)
      return address !== null && this.#isAddressAllowed(target, address)
    })
  }

  /**
   * Returns the error message for a blocked URL, with the fix if there is one. The message depends only on
   * the URL, so it does not leak DNS results.
   */
  blockedReason({ host, port }: TargetPort & { readonly host: string }): string {
    const original = LOCALHOST.test(host) ? LOOPBACK_IPV4 : parseIpAddress(host)
    const address = original !== null && LOOPBACK_IPV6.contains(original) ? LOOPBACK_IPV4 : original
    if (address !== null && isIn(address, ALWAYS_BLOCKED))
      return `webhook URL blocked: ${host} is a cloud metadata, link-local or reserved address, which no setting can allow (SSRF protection)`
    if (address !== null && isIn(address, this.#allowed) && this.#isBrokerListener(port, address))
      return `webhook URL blocked: port ${port} on ${host} is one of this broker's own listeners (SSRF protection)`
    const network = address === null ? '<cidr>' : isIn(address, LOOPBACK) ? '127.0.0.0/8' : host
    return `webhook URL blocked: only HTTPS on port 443 to public addresses is allowed (SSRF protection). To allow ${host}, start the broker with --set ${this.#option}=${network}`
  }

  #isAddressAllowed(target: TargetPort, original: IpAddress): boolean {
    const { isTls, port } = target
    const address = LOOPBACK_IPV6.contains(original) ? LOOPBACK_IPV4 : original
    if (isIn(address, ALWAYS_BLOCKED)) return false
    // If the config allows NAT64, the embedded IPv4 address must be allowed too.
    if (NAT64.contains(address))
      return isIn(address, this.#allowed) && this.#isAddressAllowed(target, address.slice(-4))
    if (this.#isBrokerListener(port, address)) return false
    if (isIn(address, this.#allowed) || isIn(original, this.#allowed)) return true
    return isTls && port === HTTPS_PORT && isPublic(address)
  }

  #isBrokerListener(port: number, address: IpAddress): boolean {
    if (this.#listeners.ports()?.includes(port) === false) return false
    if (isIn(address, LOOPBACK)) return true
    return this.#listeners
      .addresses()
      .some((localAddress) => IpNetwork.parse(localAddress)?.contains(address))
  }
}
