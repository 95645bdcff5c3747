import { messagePackCodec } from '../../../../state-machine/service/message-pack-codec.ts'
import {
  LEGACY_SESSION,
  type LegacySessionCodec,
} from '../../../../state-machine/service/requests/legacy-sessions.ts'

/** Each of `added` is `ACTION TOKEN ID`, with a status other than `ok` in place of `complete`. Null after expiry. */
interface ReceiptsEvent {
  readonly kind: 'receipts'
  readonly queue: string
  readonly user: string | null
  readonly added: readonly string[] | null
}

const DROPPED = 'result-dropped'
const codec = messagePackCodec<ReceiptsEvent>()

/** Below feature level 2, the statuses of a user's reports on a queue are `receipts` events. */
export const REPORT_RECEIPTS: Pick<
  LegacySessionCodec<{ kind: string }>,
  'encodeSession' | 'decodeSession'
> = {
  encodeSession({ sender, user, replies }) {
    const added = replies.map(([part, , reply]) =>
      reply === DROPPED ? part.replace('complete', DROPPED) : part,
    )
    return codec.encode({
      kind: 'receipts',
      queue: sender,
      user: user || null,
      added: added.length > 0 ? added : null,
    })
  },
  decodeSession(event) {
    if (event?.kind !== 'receipts') return null
    const { queue, user, added } = event as ReceiptsEvent
    const replies = (added ?? []).map((receipt) => {
      const isDropped = receipt.startsWith(DROPPED)
      return [
        isDropped ? receipt.replace(DROPPED, 'complete') : receipt,
        '',
        isDropped ? DROPPED : 'ok',
      ] as const
    })
    return { ...LEGACY_SESSION, type: 'items', user: user ?? '', sender: queue, replies }
  },
}
