import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import type { Partition } from '../partition/partition.ts'
import type { ArchiveContext } from './archive-context.ts'
import { readHeader } from './archive-object.ts'
import { type ArchiveState, archiveStateOf } from './archive-state.ts'
import { PartitionIndex } from './partition-index.ts'

const RETRY_MS = 5_000

/**
 * Makes a replica confirm that it sees archived records itself, before it follows the local log start offset of another
 * replica. That one may have an archive that no other broker has, such as a directory that is not shared.
 *
 * Reading the headers suffices. A leader has compared the objects with its log, and Raft makes that log equal to this one.
 */
export class LocalStartGuard {
  /** The highest local log start offset of another replica. */
  wantedOffset = 0
  readonly #partition: Partition
  readonly #context: ArchiveContext
  readonly #stateName: () => string | null
  /** The offset below which each local record is deleted for clients, or was seen in the archive. */
  #provenOffset = 0
  /** The exception of the last check, while the replica keeps the records that it was for. */
  #failure: unknown = null
  #isRunning = false
  #retryAtMs = 0
  /** The objects from the local log start offset on. Keeping them saves a listing for each deleted segment. */
  #listing: { readonly folder: string | undefined; readonly index: PartitionIndex } | null = null

  /** `stateName` returns the name of the partition's `ArchiveState`, or null if the topic is not tiered. */
  constructor(partition: Partition, context: ArchiveContext, stateName: () => string | null) {
    this.#partition = partition
    this.#context = context
    this.#stateName = stateName
  }

  /** Why the replica keeps records that another one has deleted, or null. */
  get error(): string | null {
    return this.#failure === null ? null : messageOf(this.#failure)
  }

  /** Whether another replica has deleted local records, and it is unknown whether the archive has them. */
  get isUndecided(): boolean {
    return (
      this.wantedOffset > this.#partition.log.startOffset &&
      !isStoreError(this.#failure, 'missing', 'corrupt')
    )
  }

  /** Returns how far the log start offset may move towards `offset` now, and starts to check the rest. */
  allowedOffset(offset: number): number {
    this.wantedOffset = Math.max(this.wantedOffset, offset)
    this.poll()
    return Math.min(offset, this.#provenOffset)
  }

  /** A replica that is far behind can delete only what it has. */
  get #neededOffset(): number {
    return Math.min(this.wantedOffset, this.#partition.log.endOffset)
  }

  /** Starts a check if one is due. */
  poll(): void {
    if (this.#neededOffset <= Math.max(this.#provenOffset, this.#partition.log.startOffset))
      this.#failure = null
    else if (!this.#isRunning && this.#context.environment.monotonicMs() >= this.#retryAtMs)
      void this.#check()
  }

  async #check(): Promise<void> {
    const { metadata, environment, listingSlots, log } = this.#context
    const endOffset = this.#neededOffset
    this.#isRunning = true
    try {
      // Stale metadata may not show that the topic is tiered, or the folder that has the records.
      if (!(await metadata.barrier.pass())) return
      const name = this.#stateName()
      const state = name === null ? null : archiveStateOf(metadata.image, name)
      if (state !== null) await listingSlots.run(1, () => this.#readHeaders(state, endOffset))
      this.#provenOffset = Math.max(this.#provenOffset, endOffset)
      this.#failure = null
    } catch (error) {
      rethrowAssertion(error)
      this.#listing = null
      this.#failure = error
      this.#retryAtMs = environment.monotonicMs() + RETRY_MS
      const fields = { topic: this.#partition.topic, partition: this.#partition.index, reason: this.error }
      log.log('error', 'failed to find records in the archive; they stay on the local disk', fields)
    } finally {
      this.#isRunning = false
    }
    this.#partition.replica.consensus.adoptLogStart()
  }

  /** Advances `#provenOffset` over the local records below `end`. @throws StoreError */
  async #readHeaders(state: ArchiveState, end: number): Promise<void> {
    const { log } = this.#partition
    const startOffset = Math.max(log.startOffset, state.startOffset, this.#provenOffset)
    if (startOffset >= end) return
    const index = await this.#indexOf({ ...state, startOffset }, end)
    for await (const [, , objectEnd] of index.headers(startOffset, end)) this.#provenOffset = objectEnd
    index.trimBelow(this.#provenOffset)
  }

  /** Follows the names of the objects that were added since the last check. Lists them if that does not reach `end`. */
  async #indexOf(state: ArchiveState, end: number): Promise<PartitionIndex> {
    const { store } = this.#context
    const folder = state.folders.at(-1)?.path
    const known = this.#listing?.folder === folder ? this.#listing?.index : undefined
    if (known?.openFolder && known.endOffset >= state.startOffset)
      try {
        await store.identify(state.archiveId)
        while (known.endOffset < end) known.openFolder.add(await readHeader(store, known.openFolder.next))
        return known
      } catch (error) {
        if (!isStoreError(error, 'missing', 'corrupt')) throw error
      }
    this.#listing = { folder, index: await PartitionIndex.load(store, state, this.#partition.index) }
    return this.#listing.index
  }
}
