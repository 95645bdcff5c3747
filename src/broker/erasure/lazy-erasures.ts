import { boundedString } from '../../base/peer-schemas.ts'
import { erasureEntries, isErasureChange } from '../metadata/erasures.ts'
import { type ErasureContext, REPORT_REQUEST } from './erasure-worker.ts'
import type { Erasures } from './erasures.ts'
import { MatchCounter } from './match-counter.ts'

/** The entry point to erasure. Loads its code when the cluster has a request, or a client makes one. */
export class LazyErasures {
  /** Null until the code has been loaded. */
  loaded: Erasures | null = null
  /** Every broker serves its queries, because a dry run needs no request. */
  readonly counter: MatchCounter
  readonly #context: ErasureContext
  #loading: Promise<Erasures> | null = null
  #isClosed = false

  constructor(context: ErasureContext) {
    this.#context = context
    this.counter = new MatchCounter(context)
    const { metadata, member } = context
    if (erasureEntries(metadata.image).length > 0) void this.load()
    metadata.subscribe((change) => {
      if (isErasureChange(change)) void this.load()
    })
    member?.peers.serve(REPORT_REQUEST, boundedString(64), async (id) =>
      (await this.load()).progress.report(id),
    )
  }

  load(): Promise<Erasures> {
    this.#loading ??= import('./erasures.ts').then(({ Erasures }) => {
      this.loaded = new Erasures(this.#context)
      if (this.#isClosed) void this.loaded.close()
      return this.loaded
    })
    return this.#loading
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.loaded?.close()
  }
}

/** Applies `reserveOffsets` at startup. Call it before clients can produce. */
export async function reserveErasedOffsets(
  context: Pick<ErasureContext, 'metadata' | 'registry'>,
): Promise<void> {
  if (erasureEntries(context.metadata.image).length === 0) return
  const reserve = (await import('./replica-eraser.ts')).soleVoterReserver(context.metadata.image)
  for (const partition of context.registry.partitions()) reserve(partition)
}
