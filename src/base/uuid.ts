declare const uuidBrand: unique symbol

/**
 * A 16-byte UUID stored as a 16-character latin1 string, which is cheap to read from a buffer and to use as a
 * Map key.
 */
export type Uuid = string & { readonly [uuidBrand]: 'Uuid' }

/** The all-zero UUID, which means "no ID" (KIP-516). */
export const ZERO_UUID = '\0'.repeat(16) as Uuid

/** Reads a UUID from the 16 bytes at `position`. */
export function uuidFromBytes(buffer: Buffer, position: number): Uuid {
  return buffer.toString('latin1', position, position + 16) as Uuid
}

/** Formats a UUID as Kafka does: 22 characters of unpadded base64url. */
export function uuidToString(uuid: Uuid): string {
  return Buffer.from(uuid, 'latin1').toString('base64url')
}

/** Parses a UUID in Kafka's base64url format, or returns null if the text is malformed. */
export function uuidFromString(text: string): Uuid | null {
  if (!/^[A-Za-z0-9_-]{22}$/.test(text)) return null
  return Buffer.from(text, 'base64url').toString('latin1', 0, 16) as Uuid
}

/** Creates a version 4 UUID from 16 random bytes. As in Kafka, its string form never starts with '-'. */
export function uuidFromRandom(bytes: Buffer): Uuid {
  const copy = Buffer.from(bytes)
  copy[6] = (copy[6]! & 0x0f) | 0x40
  copy[8] = (copy[8]! & 0x3f) | 0x80
  if (copy[0]! >> 2 === 62) copy[0] = copy[0]! & 0x7f
  return copy.toString('latin1', 0, 16) as Uuid
}
