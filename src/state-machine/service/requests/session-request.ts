import { type IdempotencyKey, SLOT_KEY } from '../../../endpoint/idempotency-key.ts'
import type { SessionId } from './session-table.ts'

/** Identifies a command and its retries. A request that submits several commands has a `part` for each. */
export interface SessionRequest extends SessionId {
  readonly part: string
  readonly requestHash: string
  /** See `Session.followsFailure`. */
  readonly followsFailure?: boolean
  /** The hashes under which a `ReceiptStore` may know the request. */
  hashes?: Buffer
  /** True if the reply is stored as a receipt. */
  hasReceipt?: boolean
}

/** The start of an Idempotency-Key that names a slot. */
export const SLOT_PREFIX = 'millrace-slot:'

/** Returns the request that a user's Idempotency-Key identifies. */
export function requestOfKey(user: string, { key, requestHash }: IdempotencyKey): SessionRequest {
  const slot = SLOT_KEY.exec(key)
  if (slot === null) return { type: 'key', user, sender: '', sequence: 0, part: key, requestHash }
  const sender = slot[1]!
  const part = key.slice(SLOT_PREFIX.length + sender.length + 1)
  return { type: 'slot', user, sender, sequence: Number(slot[2]), part, requestHash }
}
