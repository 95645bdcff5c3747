import type { StoredRecord } from '../../../../sdk/javascript/src/client.ts'

/** A key, value or header value: text, binary data or null. */
export type Content = StoredRecord['value']

export const KEY_ENCODING_LABELS = { utf8: 'Text', base64: 'Base64', hex: 'Hexadecimal' }

const HEX_LINE_BYTES = 16

/** Returns the bytes that the broker stores. Null has no bytes. */
export function bytesOf(content: Content): Uint8Array {
  if (content === null || typeof content === 'string') return new TextEncoder().encode(content ?? '')
  return Uint8Array.from(atob(content.base64), (character) => character.charCodeAt(0))
}

export function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
}

/** Formats bytes as lines with a position, hexadecimal values and the printable ASCII characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines = []
  for (let position = 0; position < bytes.length; position += HEX_LINE_BYTES) {
    const line = bytes.subarray(position, position + HEX_LINE_BYTES)
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, '.')
    lines.push(
      `${position.toString(16).padStart(8, '0')}  ${toHex(line).padEnd(3 * HEX_LINE_BYTES)} ${ascii}`,
    )
  }
  return lines.join('\n')
}

/** Returns a record's partition and offset, such as `0/17`. */
export function recordId({ partition, offset }: Pick<StoredRecord, 'partition' | 'offset'>): string {
  return `${partition}/${offset}`
}
