const IPV4_IN_IPV6 = '::ffff:'

/** The address of a peer, IPv4 in its own form also where a dual-stack socket shows it as IPv6. '' once the peer is gone. */
export function plainHost(address: string | undefined): string {
  if (address === undefined) return ''
  return address.startsWith(IPV4_IN_IPV6) ? address.slice(IPV4_IN_IPV6.length) : address
}
