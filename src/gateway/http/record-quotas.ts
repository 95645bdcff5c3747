import { sumBy } from '../../base/collections.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { ConsumedRecord, OutgoingRecord } from '../../kafka-client/record.ts'
import type { TrafficDirection, UserTraffic } from '../../model/broker/user-traffic.ts'
import { contentBytes } from '../../protocol/record-fields.ts'
import { gatewayProblemResponse } from './problem.ts'

/** The approximate size of a record in a batch, excluding its key, value and headers. */
const RECORD_OVERHEAD_BYTES = 8

/**
 * Returns the bytes to charge to `producer_byte_rate` or `consumer_byte_rate`: the uncompressed size of the
 * records in a batch.
 */
export function quotaBytesOf(records: readonly (OutgoingRecord | ConsumedRecord)[]): number {
  return sumBy(records, (record) => RECORD_OVERHEAD_BYTES + contentBytes(record))
}

/**
 * Throws a 429 `ProblemError` while the user is over a byte rate quota. As in Kafka, the request that first
 * exceeds the quota succeeds.
 */
export function checkQuota(traffic: UserTraffic, direction: TrafficDirection): void {
  const throttle = traffic.throttle(direction)
  if (throttle === null) return
  const { quota, delayMs } = throttle
  const detail = `the client quota ${quota} is exceeded: retry in ${delayMs} ms`
  const response = gatewayProblemResponse('quota-exceeded', detail, {
    limit: quota,
    throttle_time_ms: delayMs,
  })
  throw new ProblemError({ ...response, headers: { 'retry-after': String(Math.ceil(delayMs / 1000)) } })
}
