import { type IpAddress, IpNetwork, ipAddressOf } from '../base/ip-network.ts'

function networks(...texts: readonly string[]): readonly IpNetwork[] {
  return texts.map((text) => IpNetwork.of(text)!)
}

/** Networks that no setting opens: services of clouds for their own machines, and what is no address of one machine. */
const NEVER = networks(
  '0.0.0.0/8',
  // Link-local: the metadata of nearly all clouds, with the passwords of the machine.
  '169.254.0.0/16',
  'fe80::/10',
  // The same of Alibaba, Azure and Oracle, and by IPv6 of AWS, Google, Oracle, Akamai, Scaleway and Alibaba.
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
  // IPv6 that leads to an IPv4 address of any kind: compatible, NAT64 of a site, Teredo, 6to4.
  '::/96',
  '64:ff9b:1::/48',
  '2001::/32',
  '2002::/16',
)

/** NAT64: the last four bytes are the IPv4 address that is reached (RFC 6052). */
const NAT64 = IpNetwork.of('64:ff9b::/96')!

/** IPv4 networks that are not public (IANA's registry of special addresses), beside those of NEVER. */
const PRIVATE_IPV4 = networks(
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

/** All public addresses of IPv6, and what is special among them: the IETF's own, documentation. */
const GLOBAL_IPV6 = IpNetwork.of('2000::/3')!
const SPECIAL_IPV6 = networks('2001::/23', '2001:db8::/32', '3fff::/20')

const LOOPBACK_IPV4: IpAddress = [127, 0, 0, 1]
const LOOPBACK_IPV6 = IpNetwork.of('::1')!
const LOOPBACK = networks('127.0.0.0/8')
/** Names of this machine (RFC 6761, section 6.3). */
const LOCALHOST = /(?:^|\.)localhost\.?$/i

const HTTPS_PORT = 443

function isIn(address: IpAddress, among: readonly IpNetwork[]): boolean {
  return among.some((network) => network.has(address))
}

function isPublic(address: IpAddress): boolean {
  if (address.length === LOOPBACK_IPV4.length) return !isIn(address, PRIVATE_IPV4)
  return GLOBAL_IPV6.has(address) && !isIn(address, SPECIAL_IPV6)
}

/** The listeners of this broker, which no request of its own is to reach. */
export interface OwnListeners {
  /** null: they are being opened, and any port may be one. */
  ports(): readonly number[] | null
  /** The addresses of this machine. */
  addresses(): readonly string[]
}

/** A protocol and a port of a URL. */
export interface Service {
  readonly isTls: boolean
  readonly port: number
}

/**
 * The rules about who may be reached by a URL that a user has given: public addresses by https at port 443, and what the networks of the
 * option egress.allowed.networks hold, in any way. The own listeners and what a cloud tells its machines stay closed in any case.
 */
export class AddressRules {
  readonly #allowed: readonly IpNetwork[]
  readonly #own: OwnListeners

  constructor(allowed: readonly IpNetwork[], own: OwnListeners) {
    this.#allowed = allowed
    this.#own = own
  }

  /** Whether a service may be reached at each of these addresses: one that may not speaks against the name that has it. */
  mayReach(service: Service, addresses: readonly string[]): boolean {
    return addresses.every((text) => {
      const address = ipAddressOf(text)
      return address !== null && this.#isOpen(service, address)
    })
  }

  /**
   * The way to have a URL reached that may not be, in words. It depends on what the URL says and on nothing that was looked up, so that nobody
   * learns by it what a name leads to.
   */
  problemOf({ host, port }: Service & { readonly host: string }): string {
    const written = LOCALHOST.test(host) ? LOOPBACK_IPV4 : ipAddressOf(host)
    const address = written !== null && LOOPBACK_IPV6.has(written) ? LOOPBACK_IPV4 : written
    if (address !== null && isIn(address, NEVER))
      return `webhook URL blocked: ${host} is a cloud metadata, link-local or reserved address, which no setting can allow (SSRF protection)`
    if (address !== null && isIn(address, this.#allowed) && this.#isOwn(port, address))
      return `webhook URL blocked: port ${port} on ${host} is one of this broker's own listeners (SSRF protection)`
    const network = address === null ? '<cidr>' : isIn(address, LOOPBACK) ? '127.0.0.0/8' : host
    return `webhook URL blocked: only HTTPS on port 443 to public addresses is allowed (SSRF protection). To allow ${host}, start the broker with --set egress.allowed.networks=${network}`
  }

  #isOpen(service: Service, written: IpAddress): boolean {
    const { isTls, port } = service
    const address = LOOPBACK_IPV6.has(written) ? LOOPBACK_IPV4 : written
    if (isIn(address, NEVER)) return false
    // Where the option lets requests through NAT64, they reach by it what they would reach by IPv4.
    if (NAT64.has(address)) return isIn(address, this.#allowed) && this.#isOpen(service, address.slice(-4))
    if (this.#isOwn(port, address)) return false
    if (isIn(address, this.#allowed) || isIn(written, this.#allowed)) return true
    return isTls && port === HTTPS_PORT && isPublic(address)
  }

  #isOwn(port: number, address: IpAddress): boolean {
    if (this.#own.ports()?.includes(port) === false) return false
    if (isIn(address, LOOPBACK)) return true
    return this.#own.addresses().some((own) => IpNetwork.of(own)?.has(address))
  }
}
