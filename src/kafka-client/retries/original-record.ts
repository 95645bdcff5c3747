import { uuidToString } from '../../base/uuid.ts'
import { ClientError, isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumedRecord } from '../record.ts'
import type { Scanner } from '../search/record-scan.ts'
import { isReferenceOnly, parseDeadLetterInfo, parseShareOrigin } from './dead-letter.ts'

/**
 * Reads the record that a dead letter refers to, with the permissions of `cluster`. Resolves to
 * the reason instead if the record is unavailable, or may be a different record at the same offset.
 */
export async function readOriginalRecord(
  cluster: Cluster,
  scan: Scanner,
  letter: ConsumedRecord,
): Promise<ConsumedRecord | string> {
  const { topic = null, partition = null, offset = null } = parseDeadLetterInfo(letter) ?? {}
  if (topic === null || partition === null || offset === null) return 'the dead letter refers to no record'
  // The ID is null for a share group on Kafka, and undefined for the dead letter of a client.
  const topicId = parseShareOrigin(letter.headers)?.topicId
  try {
    const page = await scan({
      topic,
      partition,
      direction: 'forward',
      from: { kind: 'offset', offset },
      recordsMax: 1,
    })
    if (typeof topicId === 'string' && topicId !== uuidToString((await cluster.topic(topic)).id))
      return `topic ${topic} was deleted and created again`
    if (page.unavailable.length > 0) return `${topic} [${partition}] has no leader`
    const [record] = page.records
    if (record === undefined && page.remainingCount > 0) return `reading ${topic} timed out`
    if (record?.offset !== offset)
      return page.skipped[0]?.reason ?? `the record was deleted from ${topic}, or is not committed`
    if (topicId === null && record.timestampMs > letter.timestampMs)
      return `the record in ${topic} is newer than its dead letter`
    const isSame =
      isReferenceOnly(letter) || (isEqual(record.key, letter.key) && isEqual(record.value, letter.value))
    return isSame ? record : `the record in ${topic} differs from the copy in its dead letter`
  } catch (error) {
    if (isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) return `topic ${topic} does not exist`
    if (isKafkaError(error, 'TOPIC_AUTHORIZATION_FAILED')) return `you may not read topic ${topic}`
    if (error instanceof ClientError) return error.message
    throw error
  }
}

function isEqual(a: Buffer | null, b: Buffer | null): boolean {
  return a === null || b === null ? a === b : a.equals(b)
}
