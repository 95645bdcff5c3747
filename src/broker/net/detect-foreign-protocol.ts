const HTTP_PREFIXES: ReadonlySet<string> = new Set([
  'GET ',
  'POST',
  'PUT ',
  'HEAD',
  'OPTI',
  'DELE',
  'PATC',
  'CONN',
  'TRAC',
  'PRI ',
  'HTTP',
])

/**
 * Identifies a non-Kafka client from its first four bytes, which were read as the frame size. Returns null if
 * the protocol is unknown.
 */
export function detectForeignProtocol(size: number): 'HTTP' | 'TLS' | 'SSH' | 'Redis' | null {
  const text = String.fromCharCode(size >>> 24, (size >>> 16) & 0xff, (size >>> 8) & 0xff, size & 0xff)
  if (HTTP_PREFIXES.has(text)) return 'HTTP'
  if (text === 'SSH-') return 'SSH'
  if (/^\*\d+\r/.test(text)) return 'Redis'
  return size >>> 16 === 0x1603 ? 'TLS' : null
}
