import { batchMaxTimestamp } from '../../protocol/record-batch.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { decodeEvents } from '../../state-machine/log-replay.ts'
import { adapterCodec } from '../../state-machine/service/adapter/adapter-event.ts'
import type { RestoreAmendment } from '../../state-machine/service/restore-amendment.ts'
import { keyspaceManifest } from './manifest.ts'
import { keyspaceCodec } from './state/keyspace-event.ts'
import { EventReader, EventWriter } from './store/store-event.ts'

/**
 * Advances the clock of a restored keyspace by the time since it was last logged. That clock stops without a leader, so
 * a key that has expired since the backup would otherwise be valid again.
 */
export const restoredKeyspaceClock: RestoreAmendment = {
  service: keyspaceManifest.name,
  createReplay() {
    const codec = adapterCodec(keyspaceCodec)
    let last: (Pick<EventReader, 'clockMs' | 'secret'> & { readonly wallMs: number }) | null = null
    return {
      apply(batch) {
        const event = decodeEvents(batch, codec).findLast((each) => Buffer.isBuffer(each.event))?.event
        if (!Buffer.isBuffer(event)) return
        const { clockMs, secret } = new EventReader(event)
        last = { clockMs, secret, wallMs: batchMaxTimestamp(batch, 0) }
      },
      encode(wallMs) {
        if (last === null || wallMs <= last.wallMs) return []
        const event = new EventWriter().take(last.clockMs + wallMs - last.wallMs, last.secret)
        const batches = new EventBatcher(codec, Number.POSITIVE_INFINITY)
        batches.add([{ internal: null, event }], wallMs)
        return batches.drain()
      },
    }
  },
}
