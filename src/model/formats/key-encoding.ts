/** The ways to write a record key as text in a search or an erasure request. */
export const KEY_ENCODINGS = ['utf8', 'base64', 'hex'] as const
export type KeyEncoding = (typeof KEY_ENCODINGS)[number]

/** Returns the bytes of a record key, or null if the text is not valid in the encoding. Hex may have spaces, as in a dump. */
export function decodeKey(text: string, encoding: KeyEncoding): Buffer | null {
  const canonical = encoding === 'hex' ? text.toLowerCase().replace(/(?<=\w) (?=\w)/g, '') : text
  const key = Buffer.from(canonical, encoding)
  return key.toString(encoding) === canonical ? key : null
}
