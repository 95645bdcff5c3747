const LOCALHOST = '127.0.0.1'

/** The address of a broker's listener. */
export interface Address {
  readonly host: string
  readonly port: number
}

/** Defaults for the parts that an address string may omit. */
interface AddressDefaults {
  /** The port to use if the address has only a host. */
  readonly port?: number
  /** The host to use if the address has the form `:PORT`. */
  readonly host?: string
}

/**
 * Parses `HOST:PORT` or `[IPV6]:PORT`, with an optional `PLAINTEXT://` prefix. The host or port may be
 * omitted if `defaults` provides it. Returns null if the address is invalid.
 */
export function parseAddress(text: string, defaults: AddressDefaults = {}): Address | null {
  const match = /^(?:plaintext:\/\/)?(?:\[([^\]\s]+)\]|([^:\s/]+))?(?::(\d{1,5}))?$/i.exec(text.trim())
  if (match === null) return null
  const explicitHost = match[1] ?? match[2]
  if (explicitHost === undefined && match[3] === undefined) return null
  const host = explicitHost ?? defaults.host
  const port = match[3] === undefined ? defaults.port : Number(match[3])
  if (host === undefined || port === undefined || port > 65535) return null
  return { host, port }
}

/**
 * Parses a comma-separated list of bootstrap addresses. An entry may omit the host (default: localhost) or
 * the port. Returns null if the list is empty or any entry is invalid.
 */
export function parseBootstrap(text: string, defaultPort: number): Address[] | null {
  const addresses: Address[] = []
  for (const part of text.split(',')) {
    if (part.trim() === '') continue
    const address = parseAddress(part, { port: defaultPort, host: LOCALHOST })
    if (address === null || address.port === 0) return null
    addresses.push(address)
  }
  return addresses.length > 0 ? addresses : null
}

/** Formats an address as `HOST:PORT` or `[IPV6]:PORT`. This is the inverse of `parseAddress`. */
export function formatAddress(address: Address): string {
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`
}
