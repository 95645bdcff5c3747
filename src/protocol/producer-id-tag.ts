// A client's producer ID identifies its user, so every replica can tell the users apart from the log alone
// (ADR 73). Bits 0 to 41 hold a serial number, and bits 42 to 51 a hash of the user's name: the tag.
import { xxhash32 } from './compression-xxhash32.ts'
import { MACHINE_PRODUCER_ID_MIN } from './record-batch.ts'

const IDS_PER_TAG = 2 ** 42
export const TAG_MAX = MACHINE_PRODUCER_ID_MIN / IDS_PER_TAG - 1

/** The tag of producer IDs that belong to no authenticated user. */
export const NO_TAG = 0

export function tagOfProducer(producerId: number): number {
  return Math.floor(producerId / IDS_PER_TAG)
}

/**
 * The lowest producer ID that Millrace issues. Kafka counts from 0, and needs 35 years to get here at 1,000 IDs per
 * second (ADR 109).
 */
export const ISSUED_PRODUCER_ID_MIN = 2 ** 40
const SERIAL_COUNT = IDS_PER_TAG - ISSUED_PRODUCER_ID_MIN

/** Returns the serial number from which a cluster counts. The results are spread evenly over all serial numbers. */
export function firstSerialOf(clusterId: string): number {
  const bytes = Buffer.from(clusterId)
  return (xxhash32(bytes, 0, bytes.length) >>> 0) * (SERIAL_COUNT / 2 ** 32)
}

/** Returns the producer ID for a serial number. Serial numbers wrap around after 3 * 2^40. */
export function taggedProducerId(serial: number, tag: number): number {
  return tag * IDS_PER_TAG + ISSUED_PRODUCER_ID_MIN + (serial % SERIAL_COUNT)
}
