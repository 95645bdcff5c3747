// A keyed batch holds records that were written over HTTP with an Idempotency-Key (ADR 87). Its header carries
// the key, so every replica can derive the used keys from the log alone:
// - producer ID: `KEYED_PRODUCER_ID_MIN`, plus the user's tag in bits 41 to 50, plus 41 bits of the key's hash
// - producer epoch: 15 more bits of the key's hash
// - base sequence: a hash of the request. For a slot, its upper 12 bits are the slot's sequence number.
// - base timestamp: the broker's time, whatever the timestamps of the records are
import {
  batchBaseTimestamp,
  batchHasDeleteHorizon,
  batchHasLogAppendTime,
  batchMaxTimestamp,
  MACHINE_PRODUCER_ID_MIN,
} from './record-batch.ts'

/** The number of key hashes in the producer IDs of one user. */
export const KEY_HASHES_PER_TAG = 2 ** 41
/** The number of request hashes in the base sequence of a slot. */
export const REQUEST_HASHES_PER_SLOT = 2 ** 19
/** The upper half of the producer IDs that Kafka clients cannot use. State machines use the lower half. */
export const KEYED_PRODUCER_ID_MIN = MACHINE_PRODUCER_ID_MIN + 2 ** 51

export function isKeyedProducerId(producerId: number): boolean {
  return producerId >= KEYED_PRODUCER_ID_MIN
}

/** Returns the tag of the user that wrote a keyed batch. */
export function tagOfKey(producerId: number): number {
  return Math.floor((producerId - KEYED_PRODUCER_ID_MIN) / KEY_HASHES_PER_TAG)
}

/** Returns the time at which a keyed batch was written, from which its key expires. */
export function keyTimeOf(batch: Buffer, position: number): number {
  const isBaseValid = !batchHasLogAppendTime(batch, position) && !batchHasDeleteHorizon(batch, position)
  return isBaseValid ? batchBaseTimestamp(batch, position) : batchMaxTimestamp(batch, position)
}
