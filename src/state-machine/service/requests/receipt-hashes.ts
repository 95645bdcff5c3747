import { hash } from 'node:crypto'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import { HASHES_BYTES, KEY_HASH_BYTES } from './receipt-table.ts'

/**
 * Returns the hashes under which a `ReceiptStore` keeps a request's receipt.
 * @param scope The result of `ReceiptCapability.scopeOf` for the command.
 */
export function receiptHashes({ key, requestHash }: IdempotencyKey, scope = ''): Buffer {
  const keyHash = hash('sha256', scope + key).slice(0, 2 * KEY_HASH_BYTES)
  return Buffer.from((keyHash + hash('sha256', keyHash + requestHash)).slice(0, 2 * HASHES_BYTES), 'hex')
}
