// A client's producer ID identifies its user, so every replica can tell the users apart from the log alone
// (ADR 73). Bits 0 to 41 hold a serial number, and bits 42 to 51 a hash of the user's name: the tag.
import { MACHINE_PRODUCER_ID_MIN } from './record-batch.ts'

const IDS_PER_TAG = 2 ** 42
export const TAG_MAX = MACHINE_PRODUCER_ID_MIN / IDS_PER_TAG - 1

/** The tag of producer IDs that belong to no authenticated user. */
export const NO_TAG = 0

export function tagOfProducer(producerId: number): number {
  return Math.floor(producerId / IDS_PER_TAG)
}

/**
 * Returns the producer ID for a serial number from the controller. Three restores fit in the serial number of a
 * tagged ID; then it wraps around (ADR 33). Without a tag, it continues into the tag's bits instead.
 */
export function taggedProducerId(serial: number, tag: number): number {
  return tag === NO_TAG ? serial : tag * IDS_PER_TAG + (serial % IDS_PER_TAG)
}
