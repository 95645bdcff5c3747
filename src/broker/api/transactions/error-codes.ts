import { ERROR_CODES, type ErrorName } from '../../../protocol/error-codes.ts'

/**
 * The first version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn that returns PRODUCER_FENCED (KIP-588).
 */
const FENCED_SINCE = 2

/** Returns the code for `error` that clients of this API version understand (G4). */
export function transactionErrorCode(
  error: ErrorName,
  apiVersion: number,
  fencedSince = FENCED_SINCE,
): number {
  if (error === 'PRODUCER_FENCED' && apiVersion < fencedSince) return ERROR_CODES.INVALID_PRODUCER_EPOCH
  return ERROR_CODES[error]
}
