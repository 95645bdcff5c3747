import { createRequire } from 'node:module'
import { isIPv4, isIPv6 } from 'node:net'

/** An IP address in network byte order: 4 bytes for IPv4, 16 for IPv6. */
export type IpAddress = readonly number[]

const require = createRequire(import.meta.url)

/**
 * Parses an IP address without brackets or a zone ID, or returns null if it is malformed. An IPv4-mapped IPv6
 * address is returned as IPv4.
 */
export function parseIpAddress(text: string): IpAddress | null {
  // Node.js validates, because ipaddr.js also accepts ambiguous forms such as 010.0.0.1.
  if (!text.includes(':')) return isIPv4(text) ? text.split('.').map(Number) : null
  if (!isIPv6(text) || text.includes('%')) return null
  const ipaddr = require('ipaddr.js') as typeof import('ipaddr.js')
  // Without the leading zero, ipaddr.js would read ::1.2.3.4 as ::ffff:1.2.3.4.
  return ipaddr.process(text.replace(/^::(?=\d+\.)/, '0::')).toByteArray()
}

/** An IPv4 or IPv6 CIDR block. */
export class IpNetwork {
  readonly #text: string
  #block: Block | undefined

  /** `text` must be valid. It is parsed on first use, so that constants do not load ipaddr.js at startup. */
  constructor(text: string) {
    this.#text = text
  }

  /** Parses a CIDR block such as `10.0.0.0/8`, or a single address. Returns null if the text is malformed. */
  static parse(text: string): IpNetwork | null {
    return parseBlock(text) === null ? null : new IpNetwork(text)
  }

  contains(address: IpAddress): boolean {
    this.#block ??= parseBlock(this.#text)!
    const [base, prefixBits] = this.#block
    if (address.length !== base.length) return false
    for (let index = 0, remainingBits = prefixBits; remainingBits > 0; index++, remainingBits -= 8) {
      const ignored = Math.max(0, 8 - remainingBits)
      if (address[index]! >> ignored !== base[index]! >> ignored) return false
    }
    return true
  }
}

type Block = readonly [base: IpAddress, prefixBits: number]

function parseBlock(text: string): Block | null {
  const [, host = '', length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const base = parseIpAddress(host)
  if (base === null) return null
  const prefixBits = Number(length ?? base.length * 8)
  return prefixBits <= base.length * 8 ? [base, prefixBits] : null
}
