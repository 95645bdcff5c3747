import { createHash, createHmac, pbkdf2, pbkdf2Sync, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'

/** The SCRAM mechanisms that Kafka supports (RFC 7677). */
export const SCRAM_MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
export type ScramMechanism = (typeof SCRAM_MECHANISMS)[number]

/**
 * The SCRAM credential that a server stores. It is enough to verify a client, but not to impersonate the
 * client (RFC 5802, section 3).
 */
export interface ScramKeys {
  readonly salt: Buffer
  readonly iterations: number
  readonly storedKey: Buffer
  readonly serverKey: Buffer
}

const HASHES = {
  'SCRAM-SHA-256': { name: 'sha256', bytes: 32 },
  'SCRAM-SHA-512': { name: 'sha512', bytes: 64 },
} as const satisfies Record<ScramMechanism, object>

/** Minimum PBKDF2 iteration count (RFC 7677, section 4). Clients reject lower counts. */
export const SCRAM_ITERATIONS_MIN = 4_096

export function isScramMechanism(name: string): name is ScramMechanism {
  return (SCRAM_MECHANISMS as readonly string[]).includes(name)
}

/** Returns the size of the mechanism's keys and proofs in bytes. */
export function scramKeyBytes(mechanism: ScramMechanism): number {
  return HASHES[mechanism].bytes
}

/**
 * Computes the SCRAM salted password with PBKDF2 on the thread pool, which takes a few milliseconds. Like
 * Kafka and its clients, uses the password's UTF-8 bytes without SASLprep.
 */
export function saltPassword(
  mechanism: ScramMechanism,
  password: string,
  salt: Buffer,
  iterations: number,
): Promise<Buffer> {
  const { name, bytes } = HASHES[mechanism]
  return promisify(pbkdf2)(password, salt, iterations, bytes, name)
}

/** Computes the SCRAM salted password with PBKDF2, blocking the calling thread. */
export function saltPasswordSync(
  mechanism: ScramMechanism,
  password: string,
  salt: Uint8Array,
  iterations: number,
): Buffer {
  const { name, bytes } = HASHES[mechanism]
  return pbkdf2Sync(password, salt, iterations, bytes, name)
}

/** Derives the credential that a server stores from a salted password. */
export function deriveScramKeys(
  mechanism: ScramMechanism,
  salted: Buffer,
  salt: Buffer,
  iterations: number,
): ScramKeys {
  const storedKey = storedKeyOf(mechanism, clientKeyOf(mechanism, salted))
  return { salt, iterations, storedKey, serverKey: serverKeyOf(mechanism, salted) }
}

/** Computes the SCRAM ClientProof: the client key XORed with a signature of the exchanged messages. */
export function clientProof(mechanism: ScramMechanism, salted: Buffer, authMessage: string): Buffer {
  const clientKey = clientKeyOf(mechanism, salted)
  return xor(clientKey, hmac(mechanism, storedKeyOf(mechanism, clientKey), authMessage))
}

/**
 * Returns whether a SCRAM ClientProof matches `storedKey`. Runs in constant time for proofs of the correct
 * length.
 */
export function isClientProofValid(
  mechanism: ScramMechanism,
  storedKey: Buffer,
  authMessage: string,
  proof: Buffer,
): boolean {
  if (proof.length !== scramKeyBytes(mechanism)) return false
  const clientKey = xor(proof, hmac(mechanism, storedKey, authMessage))
  return constantTimeEquals(storedKeyOf(mechanism, clientKey), storedKey)
}

/** Computes the SCRAM ServerSignature, which proves that the server has the user's credential. */
export function serverSignature(mechanism: ScramMechanism, serverKey: Buffer, authMessage: string): Buffer {
  return hmac(mechanism, serverKey, authMessage)
}

export function serverKeyOf(mechanism: ScramMechanism, salted: Buffer): Buffer {
  return hmac(mechanism, salted, 'Server Key')
}

/** Compares two buffers without revealing through timing at which byte they differ. */
export function constantTimeEquals(a: Buffer, b: Buffer): boolean {
  return a.length === b.length && timingSafeEqual(a, b)
}

function clientKeyOf(mechanism: ScramMechanism, salted: Buffer): Buffer {
  return hmac(mechanism, salted, 'Client Key')
}

function storedKeyOf(mechanism: ScramMechanism, clientKey: Buffer): Buffer {
  return createHash(HASHES[mechanism].name).update(clientKey).digest()
}

function hmac(mechanism: ScramMechanism, key: Buffer, text: string): Buffer {
  return createHmac(HASHES[mechanism].name, key).update(text).digest()
}

function xor(a: Buffer, b: Buffer): Buffer {
  const result = Buffer.alloc(a.length)
  for (let index = 0; index < a.length; index++) result[index] = a[index]! ^ b[index]!
  return result
}
