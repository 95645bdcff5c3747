import { getOrCreate } from '../../base/collections.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { endOffsetOf, type StoredErasure } from './stored-erasure.ts'

/** How long a checkpoint waits for an empty output buffer. It would otherwise copy records that are about to leave. */
const OUTPUT_WAIT_MS = 30_000

/**
 * Makes the services that this broker leads replace the logs that a request without keys covers with a checkpoint.
 * It has no copy of its own: `ReplicaEraser` removes the records once the log start offset has passed them.
 */
export class CheckpointEraser implements ErasureWorker {
  readonly kind = 'checkpoint'
  readonly scope = 'leader'
  readonly #context: ErasureContext
  /** The wait starts when this broker sees a request, because a restored cluster can start long after it. */
  readonly #seenMs = new WeakMap<StoredErasure, number>()

  constructor(context: ErasureContext) {
    this.#context = context
  }

  /** Reports no copy of its own: `ReplicaEraser` reports the services' logs, after the checkpoint that this worker forces. */
  appliesTo(): boolean {
    return false
  }

  doneToken(): null {
    return null
  }

  async run({ open }: ErasureRun): Promise<void> {
    const { services, registry, environment } = this.#context
    const nowMs = environment.wallMs()
    const waitedMs = (erasure: StoredErasure) =>
      environment.monotonicMs() - getOrCreate(this.#seenMs, erasure, () => environment.monotonicMs())
    for (const [service, { partitions }] of services.hosts)
      for (const [index, machine] of partitions.entries()) {
        const partition = registry.get(serviceTopic(service), index)
        if (partition === undefined) continue
        const isDue = (erasure: StoredErasure) =>
          erasure.kind === 'services' &&
          (machine.outputBuffer.byteLength === 0 || waitedMs(erasure) > OUTPUT_WAIT_MS)
        const offset = Math.max(
          0,
          ...open.filter(isDue).map((erasure) => endOffsetOf(erasure, partition) ?? 0),
        )
        if (offset <= partition.startOffset) continue
        machine.expireReplies(nowMs)
        partitions.checkpoint(index, offset)
      }
  }
}
