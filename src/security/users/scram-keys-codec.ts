import { type ScramKeys, type ScramMechanism, scramKeyBytes } from '../../protocol/scram/keys.ts'

/**
 * Encodes SCRAM keys for storage as `ITERATIONS:SALT:STOREDKEY:SERVERKEY`, with the last three in base64. See
 * also `withAccountId`.
 */
export function encodeScramKeys({ iterations, salt, storedKey, serverKey }: ScramKeys): string {
  return [iterations, ...[salt, storedKey, serverKey].map((bytes) => bytes.toString('base64'))].join(':')
}

/** Decodes stored SCRAM keys. Returns null if the value is missing, malformed or in a newer format. */
export function decodeScramKeys(mechanism: ScramMechanism, text: string | undefined): ScramKeys | null {
  const parts = text?.split(':')
  if (parts?.length !== 4 && parts?.length !== 5) return null
  const iterations = Number(parts[0])
  const [salt, storedKey, serverKey] = parts.slice(1, 4).map((part) => Buffer.from(part, 'base64'))
  const keyBytes = scramKeyBytes(mechanism)
  const isValid = storedKey!.length === keyBytes && serverKey!.length === keyBytes && iterations > 0
  return isValid ? { iterations, salt: salt!, storedKey: storedKey!, serverKey: serverKey! } : null
}

/**
 * Appends the user's account ID to encoded SCRAM keys. The ID is stored with each credential, so that it is
 * deleted together with the last one.
 */
export function withAccountId(text: string, accountId: string): string {
  return `${text}:${accountId}`
}

/** Returns the account ID that `withAccountId` appended. */
export function accountIdOf(text: string): string {
  return text.slice(text.lastIndexOf(':') + 1)
}
