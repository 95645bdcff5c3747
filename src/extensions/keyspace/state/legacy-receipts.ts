import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import {
  LEGACY_SESSION,
  type LegacySessionCodec,
} from '../../../state-machine/service/requests/legacy-sessions.ts'

const RECEIPT_KEY = Buffer.from('r')
const codec = messagePackCodec<{ sender: string; sequence: number; result: unknown; timeline?: number }>()

/** Below feature level 2, a broker's session is a MessagePack map in a record with the key `r`. */
export const BATCH_RECEIPTS: Pick<LegacySessionCodec<Buffer>, 'encodeSession' | 'decodeSession'> = {
  encodeSession({ sender, sequence, timeline, replies }) {
    const receipt = { sender, sequence, result: replies[0]![2] }
    return {
      key: RECEIPT_KEY,
      value: codec.encode(timeline === 0 ? receipt : { ...receipt, timeline }).value,
    }
  },
  decodeSession(_event, key, value) {
    const receipt = key?.equals(RECEIPT_KEY) ? codec.decode(null, value) : null
    if (receipt === null) return null
    const { sender, sequence, result, timeline = 0 } = receipt
    const replies = [['', '', result]] as const
    return { ...LEGACY_SESSION, type: 'broker', sender, sequence, timeline, replies }
  },
}
