/** An IP address in network byte order: 4 bytes for IPv4, 16 for IPv6. */
export type IpAddress = readonly number[]

const IPV4_BYTES = 4
const IPV6_BYTES = 16
/** The prefix of IPv4-mapped IPv6 addresses (RFC 4291, section 2.5.5.2). */
const IPV4_MAPPED_PREFIX = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]

function parseIpv4(text: string): IpAddress | null {
  const parts = text.split('.')
  const isDottedDecimal =
    parts.length === IPV4_BYTES && parts.every((part) => /^(?:0|[1-9]\d{0,2})$/.test(part))
  const bytes = parts.map(Number)
  return isDottedDecimal && bytes.every((byte) => byte <= 255) ? bytes : null
}

/**
 * Parses colon-separated hex groups into bytes. The last group may be an IPv4 address. Returns null if the
 * text is malformed.
 */
function parseIpv6Groups(text: string): number[] | null {
  if (text === '') return []
  const bytes: number[] = []
  const groups = text.split(':')
  for (const [index, group] of groups.entries()) {
    const ipv4 = index === groups.length - 1 ? parseIpv4(group) : null
    if (ipv4 !== null) bytes.push(...ipv4)
    else if (/^[\da-f]{1,4}$/i.test(group))
      bytes.push(Number.parseInt(group, 16) >> 8, Number.parseInt(group, 16) & 255)
    else return null
  }
  return bytes
}

function parseIpv6(text: string): IpAddress | null {
  const [head, tail, ...extra] = text.split('::').map(parseIpv6Groups)
  if (head === undefined || head === null || tail === null || extra.length > 0) return null
  if (tail === undefined) return head.length === IPV6_BYTES ? head : null
  const zeros = IPV6_BYTES - head.length - tail.length
  return zeros < 2 ? null : [...head, ...new Array<number>(zeros).fill(0), ...tail]
}

/**
 * Parses an IP address without brackets or a zone ID, or returns null if it is malformed. An IPv4-mapped IPv6
 * address is returned as IPv4.
 */
export function parseIpAddress(text: string): IpAddress | null {
  if (!text.includes(':')) return parseIpv4(text)
  const address = parseIpv6(text)
  return address !== null && IPV4_MAPPED_PREFIX.every((byte, index) => byte === address[index])
    ? address.slice(IPV4_MAPPED_PREFIX.length)
    : address
}

/** An IPv4 or IPv6 CIDR block. */
export class IpNetwork {
  readonly #address: IpAddress
  readonly #prefixBits: number

  private constructor(address: IpAddress, prefixBits: number) {
    this.#address = address
    this.#prefixBits = prefixBits
  }

  /** Parses a CIDR block such as `10.0.0.0/8`, or a single address. Returns null if the text is malformed. */
  static parse(text: string): IpNetwork | null {
    const [host, length, ...extra] = text.split('/')
    const address = parseIpAddress(host!)
    if (address === null || extra.length > 0) return null
    if (length === undefined) return new IpNetwork(address, address.length * 8)
    return /^\d{1,3}$/.test(length) && Number(length) <= address.length * 8
      ? new IpNetwork(address, Number(length))
      : null
  }

  contains(address: IpAddress): boolean {
    if (address.length !== this.#address.length) return false
    for (let index = 0, remainingBits = this.#prefixBits; remainingBits > 0; index++, remainingBits -= 8) {
      const ignored = Math.max(0, 8 - remainingBits)
      if (address[index]! >> ignored !== this.#address[index]! >> ignored) return false
    }
    return true
  }
}
