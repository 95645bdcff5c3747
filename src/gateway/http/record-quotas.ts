import { ProblemError } from '../../base/http-problem.ts'
import type { Direction, UserTraffic } from '../../base/user-traffic.ts'
import type { ConsumedRecord, OutgoingRecord } from '../../client/record.ts'
import { problemAnswer } from './problem.ts'

/** About what a record takes in a batch in addition to its key, value and headers. */
const RECORD_OVERHEAD_BYTES = 8

/** The size of records for `producer_byte_rate` and `consumer_byte_rate`: their uncompressed size in a batch. */
export function quotaBytesOf(records: readonly (OutgoingRecord | ConsumedRecord)[]): number {
  let bytes = 0
  for (const { key, value, headers = [] } of records) {
    bytes += RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
    for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0)
  }
  return bytes
}

/** Throws the 429 response while the user is over a byte rate. As in Kafka, the request that exceeds it succeeds. */
export function checkQuota(traffic: UserTraffic, direction: Direction): void {
  const throttle = traffic.throttle(direction)
  if (throttle === null) return
  const { quota, delayMs } = throttle
  const detail = `the client quota ${quota} is exceeded: retry in ${delayMs} ms`
  const answer = problemAnswer('quota-exceeded', detail, { limit: quota, throttle_time_ms: delayMs })
  throw new ProblemError({ ...answer, headers: { 'retry-after': String(Math.ceil(delayMs / 1000)) } })
}
