import type { LogHooks } from '../../storage/log/log.ts'
import { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'

/**
 * Creates the producer state of a partition, and the log hooks that restore it after a restart from the
 * latest snapshot and the batches after it. `expiryMs` returns the time against which idempotency keys expire.
 */
export function createProducerHooks(expiryMs?: () => number): {
  readonly producers: ProducerStateManager
  readonly hooks: LogHooks
} {
  const producers = new ProducerStateManager({ expiryMs })
  const hooks: LogHooks = {
    restore(snapshot, offset, timeSlice) {
      if (snapshot !== null)
        return producers.load(snapshot, offset, timeSlice).then((error) => error === null)
      producers.clear()
      return true
    },
    visit(buffer, position, mirroredEnd) {
      const completed = producers.append(buffer, position, mirroredEnd)
      return completed?.isAborted ? completed : null
    },
    takeSnapshot() {
      return producers.takeSnapshot()
    },
  }
  return { producers, hooks }
}
