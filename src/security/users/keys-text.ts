import { keyBytesOf, type ScramKeys, type ScramMechanism } from '../../protocol/scram/keys.ts'

/** The text by which keys stand in the table of users: `ITERATIONS:SALT:STOREDKEY:SERVERKEY`, the last three in base64. See also `withAccountId`. */
export function keysText({ iterations, salt, storedKey, serverKey }: ScramKeys): string {
  return [iterations, ...[salt, storedKey, serverKey].map((bytes) => bytes.toString('base64'))].join(':')
}

/** The keys of such a text; null: there is none, or it is of a later version than this one. */
export function readKeysText(mechanism: ScramMechanism, text: string | undefined): ScramKeys | null {
  const parts = text?.split(':')
  if (parts?.length !== 4 && parts?.length !== 5) return null
  const iterations = Number(parts[0])
  const [salt, storedKey, serverKey] = parts.slice(1, 4).map((part) => Buffer.from(part, 'base64'))
  const keyBytes = keyBytesOf(mechanism)
  const isWhole = storedKey!.length === keyBytes && serverKey!.length === keyBytes && iterations > 0
  return isWhole ? { iterations, salt: salt!, storedKey: storedKey!, serverKey: serverKey! } : null
}

/** Appends the id of the user's account. It is stored with each key, so that it is deleted together with the last one. */
export function withAccountId(text: string, accountId: string): string {
  return accountId === '' ? text : `${text}:${accountId}`
}

/** The account id in the text of a key. Empty for a user that was created before accounts had ids. */
export function accountIdOf(text: string): string {
  return text.split(':')[4] ?? ''
}
