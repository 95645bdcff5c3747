export interface HostAndPort {
  readonly host: string
  readonly port: number
}

/** The value of a listener option that disables the listener. */
export const NO_LISTENER = 'none'

const HOST_PORT = /^(?:\[[0-9a-fA-F:.%\w]+\]|[^:\s/[\]]+)?:(\d{1,5})$/

/** Returns an error message unless `text` is HOST:PORT, or :PORT for all interfaces. */
export function validateHostAndPort(text: string): string | null {
  const match = HOST_PORT.exec(text.trim())
  return match !== null && Number(match[1]) <= 65535
    ? null
    : 'Value must be HOST:PORT, or :PORT for all interfaces'
}

/**
 * Parses HOST:PORT and removes the brackets of an IPv6 host. `text` must have passed `validateHostAndPort`.
 */
export function parseHostAndPort(text: string): HostAndPort {
  const address = text.trim()
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) }
}

/** Parses the value of a listener option. Returns null if the option is unset or `none`. */
export function parseListenerAddress(text: string | null): HostAndPort | null {
  return text === null || text === NO_LISTENER ? null : parseHostAndPort(text)
}

/** Returns whether `host` is a loopback address or `localhost`. */
export function isLoopback(host: string): boolean {
  // A resolver treats a malformed address, such as 127.999.1.1, as a host name that can point anywhere.
  return /^(?:127(?:\.(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){1,3}|localhost|::1)$/i.test(host)
}

/** Formats an address as HOST:PORT, with brackets around an IPv6 host. The inverse of `parseHostAndPort`. */
export function formatHostAndPort({ host, port }: HostAndPort): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}
