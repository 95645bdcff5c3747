import { decodeText } from './text.ts'

/** A PEM block without headers. Those of an old encrypted key contain spaces, and must stay as they are. */
const BLOCK = /(-----BEGIN [A-Z0-9 ]+-----)([A-Za-z0-9+/=\s]+)(-----END [A-Z0-9 ]+-----)/g

/**
 * Restores the line breaks that OpenSSL needs in PEM text. Kafka accepts any white space or none, and documents inline
 * values whose lines are joined with spaces (KIP-651). A block that has its line breaks stays unchanged.
 */
export function withPemLineBreaks(text: string): string {
  return text.replace(BLOCK, (block, begin: string, body: string, end: string) => {
    if (/^(\r?\n\S+)+\r?\n$/.test(body)) return block
    return `\n${begin}\n${body.replace(/\s/g, '').replace(/.{1,64}/g, '$&\n')}${end}\n`
  })
}

/** The first byte of a DER SEQUENCE, and so of a PKCS #12 store. */
export const DER_SEQUENCE = 0x30

/** Returns whether a file starts with the magic number of a Java KeyStore. */
export function isJks(bytes: Buffer): boolean {
  return bytes.length >= 4 && bytes.readUInt32BE() === 0xfeedfeed
}

/**
 * Returns the PEM text of a key or certificate file, or null if the file is a binary store or has no PEM block.
 * @throws the result of `toError` if the file is neither a binary store nor UTF-8 text
 */
export function decodePem(bytes: Buffer, path: string, toError?: (message: string) => Error): string | null {
  const hasBlock = bytes.includes('-----BEGIN ')
  if (!hasBlock && (bytes[0] === DER_SEQUENCE || isJks(bytes))) return null
  const text = decodeText(bytes, path, toError)
  return hasBlock ? withPemLineBreaks(text) : null
}
