import type { RecordHeader, RecordInput } from './records.ts'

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

/** Returns the total length of a record's key, value and headers, without any framing. */
export function contentBytes({ key, value, headers = [] }: Partial<RecordInput>): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0)
  return bytes
}
