import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import type { EventCodec } from '../../../state-machine/state-machine.ts'
import type { BatchResult } from './keyspace-command.ts'

/** Records that a sender's batch has run. `result` is returned to a retry, and is null if it was too large or an erasure discarded it. */
export interface BatchReceipt {
  readonly sender: string
  readonly sequence: number
  readonly result: BatchResult | null
  /** See `timelineOf`. Default: 0. */
  readonly timeline?: number
}

/** A receipt, or changes to keys in the format of `KeyStore`. */
export type KeyspaceEvent = Buffer | BatchReceipt

const RECEIPT_KEY = Buffer.from('r')
const receiptCodec = messagePackCodec<BatchReceipt>()

/** A record without a key holds changes. A record with the key `r` holds a receipt as a MessagePack map. */
export const keyspaceCodec: EventCodec<KeyspaceEvent> = {
  encode: (event) =>
    Buffer.isBuffer(event)
      ? { key: null, value: event }
      : { key: RECEIPT_KEY, value: receiptCodec.encode(event).value },
  decode(key, value) {
    if (key === null) return value
    return key.equals(RECEIPT_KEY) ? receiptCodec.decode(null, value) : null
  },
}
