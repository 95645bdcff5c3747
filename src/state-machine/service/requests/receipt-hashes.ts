import { hash } from 'node:crypto'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import { HASHES_BYTES, KEY_HASH_BYTES } from './receipt-table.ts'

/** Returns the hashes under which a `ReceiptStore` keeps a request's receipt. */
export function receiptHashes({ key, requestHash }: IdempotencyKey): Buffer {
  const keyHash = hash('sha256', key).slice(0, 2 * KEY_HASH_BYTES)
  return Buffer.from((keyHash + hash('sha256', keyHash + requestHash)).slice(0, 2 * HASHES_BYTES), 'hex')
}
