import type { RecordHeader } from '../../protocol/records.ts'
import { CONNECT_PREFIX, SHARE_PREFIX } from './dead-letter-headers.ts'

/** The last header of a copy of a delayed record. Its value is the original's `TOPIC-ID/PARTITION/OFFSET`. */
export const COPY_OF_HEADER = 'copy-of'
/** The header of a delivered delayed record. Its value is the original's `TOPIC/PARTITION/OFFSET`. */
export const SCHEDULED_IN = 'scheduled-in'
/** The header of a record that a consumer has sent to a retry topic, in the same format. */
export const RETRY_ORIGIN = 'retry.origin'

const ORIGIN_HEADERS = [
  COPY_OF_HEADER,
  RETRY_ORIGIN,
  SCHEDULED_IN,
  `${CONNECT_PREFIX}topic`,
  `${SHARE_PREFIX}topic`,
]

/**
 * Returns the position from which a dead letter or delayed record was last copied, or null if its headers name none.
 * A service appends its headers, so in its copies, the last origin is never one that a producer chose.
 */
export function originOf(
  headers: readonly RecordHeader[],
): { topic: string; isTopicId: boolean; partition: number; offset: number } | null {
  const header = headers.findLast(({ key }) => ORIGIN_HEADERS.includes(key))
  if (header === undefined) return null
  const field = (name: string) => {
    const wanted = header.key.replace(/topic$/, name)
    return String(headers.findLast(({ key }) => key === wanted)?.value)
  }
  const [topic = '', partition, offset] = header.key.endsWith('topic')
    ? ['topic', 'partition', 'offset'].map(field)
    : String(header.value).split('/')
  const origin = {
    topic,
    isTopicId: header.key === COPY_OF_HEADER,
    partition: Number(partition),
    offset: Number(offset),
  }
  return origin.offset >= 0 ? origin : null
}
