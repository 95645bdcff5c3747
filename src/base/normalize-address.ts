const IPV4_MAPPED_PREFIX = '::ffff:'

/**
 * Strips the `::ffff:` prefix that a dual-stack socket adds to a peer's IPv4 address. Returns '' if the
 * address is undefined because the peer has disconnected.
 */
export function normalizeAddress(address: string | undefined): string {
  if (address === undefined) return ''
  return address.startsWith(IPV4_MAPPED_PREFIX) ? address.slice(IPV4_MAPPED_PREFIX.length) : address
}
