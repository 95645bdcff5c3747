import type { Packr } from 'msgpackr'

const RETAINED_MESSAGE_BYTES_MAX = 1024 * 1024
const INITIAL_BUFFER_BYTES = 8 * 1024

/** Encodes a value that may be large. The encoder would keep its grown buffer, which is several times that size. */
export function packLarge(packr: Packr, value: unknown): Buffer {
  const message = packr.pack(value)
  if (message.length > RETAINED_MESSAGE_BYTES_MAX)
    packr.useBuffer(Buffer.allocUnsafeSlow(INITIAL_BUFFER_BYTES))
  return message
}
