import type { RecordHeader, RecordInput } from './records.ts'

/** The most headers that a produced record can have. A small compressed batch could hold 30 million. */
export const RECORD_HEADERS_MAX = 10_000
/** The estimated memory of a decoded header, without its name and value. */
const DECODED_HEADER_BYTES = 128

/** Creates a record header with a UTF-8 value. */
export function textHeader(key: string, text: string | number): RecordHeader {
  return { key, value: Buffer.from(String(text)) }
}

/**
 * Returns the value of the last record header with this name, as Kafka clients do, or null if the header is
 * missing or null.
 */
export function headerText(headers: readonly RecordHeader[], name: string): string | null {
  return headers.findLast(({ key }) => key === name)?.value?.toString() ?? null
}

/** Returns the total size of a record's key, value and headers, without any framing. */
export function contentBytes({ key, value, headers = [] }: Partial<RecordInput>): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) bytes += Buffer.byteLength(header.key) + (header.value?.length ?? 0)
  return bytes
}

/** Estimates the memory of a decoded record's content. Many empty headers take far more than in the log. */
export function decodedBytes(record: Partial<RecordInput>): number {
  return contentBytes(record) + DECODED_HEADER_BYTES * (record.headers?.length ?? 0)
}
