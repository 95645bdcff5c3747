import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import type { ReceiptCapability } from '../../../state-machine/service/service-machine.ts'
import type { CounterCommand, CounterReply, ReplyWith } from './counter-command.ts'

const INTEGER_BYTES_MAX = 6
const codec = messagePackCodec<CounterReply>()

/** The receipt of one increment is the new value in 1 to 6 bytes. A longer receipt is the reply in MessagePack. */
export const INCREMENT_RECEIPTS: ReceiptCapability<CounterCommand, CounterReply> = {
  covers: (command) => command.kind === 'change' && command.changes.every(Array.isArray),
  encode(reply) {
    const { changed } = reply as ReplyWith<'changed'>
    if (changed.every((result) => typeof result === 'object' && 'error' in result)) return null
    const [value] = changed
    if (changed.length === 1 && typeof value === 'number')
      for (let length = 1; length <= INTEGER_BYTES_MAX; length++) {
        if (Math.abs(value) >= 2 ** (8 * length - 1)) continue
        const receipt = Buffer.allocUnsafe(length)
        receipt.writeIntBE(value, 0, length)
        return receipt
      }
    return codec.encode(reply).value
  },
  decode: (receipt) =>
    receipt.length > INTEGER_BYTES_MAX
      ? codec.decode(null, receipt)!
      : { changed: [receipt.readIntBE(0, receipt.length)] },
}
