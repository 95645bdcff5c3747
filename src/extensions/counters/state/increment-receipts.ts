import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import type { ReceiptCapability } from '../../../state-machine/service/service-machine.ts'
import { isIncrement } from './counter-change-batch.ts'
import type { CounterCommand, CounterReply, ReplyWith } from './counter-command.ts'
import { COMPACT_CHANGES } from './packed-changes.ts'

const INTEGER_BYTES_MAX = 6
const codec = messagePackCodec<ReturnType<typeof COMPACT_CHANGES.packReply>>()

/** The receipt of one increment is the new value in 1 to 6 bytes. A longer receipt is the compact reply in MessagePack. */
export const INCREMENT_RECEIPTS: ReceiptCapability<CounterCommand, CounterReply> = {
  covers: (command) => command.kind === 'change' && command.changes.every(isIncrement),
  encode(reply) {
    const { changed } = reply as ReplyWith<'changed'>
    if (changed.every((result) => 'error' in result)) return null
    const { value } = changed[0] as { value?: unknown }
    if (changed.length === 1 && typeof value === 'number')
      for (let length = 1; length <= INTEGER_BYTES_MAX; length++) {
        if (Math.abs(value) >= 2 ** (8 * length - 1)) continue
        const receipt = Buffer.allocUnsafe(length)
        receipt.writeIntBE(value, 0, length)
        return receipt
      }
    return codec.encode(COMPACT_CHANGES.packReply(reply, 1)).value
  },
  decode: (receipt) =>
    receipt.length > INTEGER_BYTES_MAX
      ? COMPACT_CHANGES.unpackReply(codec.decode(null, receipt)!)
      : { changed: [{ value: receipt.readIntBE(0, receipt.length) }] },
}
