import { createHmac, timingSafeEqual } from 'node:crypto'

/** Whether a broker opened or accepted the connection. */
export type HandshakeSide = 'connector' | 'acceptor'

/**
 * Computes the proof that `side` knows the shared secret: HMAC-SHA-256 over the side's name and both encoded
 * HELLOs, the connector's first. The nonces in the HELLOs prevent replay, and the side's name prevents
 * reflection. Returns an empty buffer if there is no secret.
 */
export function computeHandshakeProof(
  secret: string | null,
  side: HandshakeSide,
  hellos: readonly Buffer[],
): Buffer {
  if (secret === null) return Buffer.alloc(0)
  const hmac = createHmac('sha256', secret)
  hmac.update(`millrace peer ${side}`)
  for (const hello of hellos) {
    hmac.update(`:${hello.length}:`)
    hmac.update(hello)
  }
  return hmac.digest()
}

/** Compares a received handshake proof with the expected one in constant time. */
export function isValidProof(expected: Buffer, received: unknown): boolean {
  return (
    Buffer.isBuffer(received) && received.length === expected.length && timingSafeEqual(expected, received)
  )
}
