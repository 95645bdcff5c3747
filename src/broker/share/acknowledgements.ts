import { type ApiError, invalidRequest } from '../../protocol/error-codes.ts'

/** The results that a share consumer can report for an offset (KIP-932, KIP-1222). */
export const ACKNOWLEDGE_TYPE = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4 } as const

/** A range of acknowledged offsets, with one acknowledge type for all of them or one for each. */
export interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: readonly number[]
}

/** Returns an error if the acknowledgements for one partition are malformed, and otherwise null. */
export function validateAcknowledgements(
  batches: readonly AcknowledgementBatch[],
  isRenewAck: boolean,
): ApiError | null {
  const typeMax = isRenewAck ? ACKNOWLEDGE_TYPE.renew : ACKNOWLEDGE_TYPE.reject
  let offsetMin = -1
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    if (firstOffset > lastOffset || firstOffset < offsetMin)
      return invalidRequest('Acknowledged offsets must be ascending and must not overlap')
    if (types.length !== 1 && types.length !== lastOffset - firstOffset + 1)
      return invalidRequest('A range needs one acknowledge type, or one for each offset')
    if (types.some((type) => type < 0 || type > typeMax))
      return invalidRequest('An acknowledge type must be 0 to 3, or 4 with IsRenewAck')
    offsetMin = lastOffset + 1
  }
  return null
}

/** Converts valid acknowledgements to ranges of one type each. Omits ranges below `startOffset`. */
export function splitByType(batches: readonly AcknowledgementBatch[], startOffset: number) {
  const ranges: { baseOffset: number; endOffset: number; type: number }[] = []
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches)
    for (let index = 0; index < types.length; index++) {
      const type = types[index]!
      const baseOffset = firstOffset + index
      const endOffset = (types.length === 1 ? lastOffset : baseOffset) + 1
      const last = ranges.at(-1)
      if (last?.type === type && last.endOffset === baseOffset) last.endOffset = endOffset
      else if (endOffset > startOffset) ranges.push({ baseOffset, endOffset, type })
    }
  return ranges
}
