import { type ByteString, textOf } from '../../../endpoint/resp-reply.ts'

const ESCAPE = /\\x([0-9a-fA-F]{2})/g
const ESCAPED_IN_TEXT = /\\(?=x[0-9a-fA-F]{2})|[^\t\n -~\x80-\xff]/g
const ESCAPED_IN_BINARY = /[^ -[\]-~]/g

/**
 * Returns bytes as readable text. UTF-8 is decoded, and other bytes become `\xHH`. A backslash in UTF-8 text is
 * escaped only if it would be read as an escape, so JSON values stay valid.
 */
export function escapeBytes(bytes: ByteString): string {
  const isUtf8 = Buffer.from(textOf(bytes)).toString('latin1') === bytes
  const pattern = isUtf8 ? ESCAPED_IN_TEXT : ESCAPED_IN_BINARY
  const escaped = bytes.replace(pattern, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)
  return textOf(escaped)
}

/** The inverse of `escapeBytes`. Every text is valid. */
export function unescapeBytes(text: string): ByteString {
  return Buffer.from(text)
    .toString('latin1')
    .replace(ESCAPE, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

/** Like `escapeBytes`, but for at most `bytesMax` bytes. It does not split a UTF-8 character. */
export function escapeStart(bytes: ByteString, bytesMax: number): string {
  let end = bytesMax
  while (end > bytesMax - 3 && (bytes.charCodeAt(end) & 0xc0) === 0x80) end--
  return escapeBytes(bytes.slice(0, end))
}
