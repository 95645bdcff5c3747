import type { Uuid } from '../../../base/uuid.ts'
import { headerText } from '../../../protocol/record-fields.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'

/** The record headers with which a producer can choose the message ID, in order of precedence. */
export const MESSAGE_ID_HEADERS = ['webhook-id', 'idempotency-key']

const BASE62_DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'
/** The number of base-62 digits needed for 128 bits. */
const UUID_DIGITS = 22

/**
 * Matches message IDs that can be signed and sent. Dots are excluded, because a dot ends the ID in the signed
 * content.
 */
const VALID_ID = /^[\x21-\x2d\x2f-\x7e]{1,255}$/

/**
 * Returns the `webhook-id` by which receivers deduplicate a record. Uses the record's `webhook-id` or else
 * `idempotency-key` header, if it is printable ASCII without spaces or dots. Otherwise derives the ID from
 * the topic ID, partition, offset and leader epoch. The ID is stable across retries, brokers, replays and
 * restores. A record that takes the offset of a lost one has another epoch, and so another ID.
 */
export function messageIdOf({
  source,
  offset,
  leaderEpoch,
  headers,
}: Pick<SourceRecord, 'source' | 'offset' | 'leaderEpoch' | 'headers'>): string {
  for (const name of MESSAGE_ID_HEADERS) {
    const provided = headerText(headers, name)
    if (provided !== null && VALID_ID.test(provided)) return provided
  }
  return `msg_${uuidToBase62(source.topicId)}_${toBase62(source.partition)}_${toBase62(offset)}_${toBase62(leaderEpoch)}`
}

function toBase62(value: number): string {
  let digits = ''
  let remaining = value
  do {
    digits = BASE62_DIGITS[remaining % 62]! + digits
    remaining = Math.floor(remaining / 62)
  } while (remaining > 0)
  return digits
}

/**
 * Encodes a UUID in base 62, by long division over eight 16-bit limbs so that it needs only fast
 * small-integer arithmetic.
 */
function uuidToBase62(uuid: Uuid): string {
  const limbs = new Uint16Array(8)
  for (let index = 0; index < 8; index++)
    limbs[index] = (uuid.charCodeAt(2 * index) << 8) | uuid.charCodeAt(2 * index + 1)
  let digits = ''
  while (digits.length < UUID_DIGITS) {
    let remainder = 0
    for (let index = 0; index < 8; index++) {
      const dividend = (remainder << 16) | limbs[index]!
      limbs[index] = (dividend / 62) | 0
      remainder = dividend % 62
    }
    digits = BASE62_DIGITS[remainder]! + digits
  }
  return digits
}
