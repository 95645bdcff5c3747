import type { Environment } from '../../base/environment.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import { withTimeout } from '../../base/timing.ts'
import type { CommonFetchOptions } from '../fetch/fetch-flow.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { HandlersFor } from '../net/handler.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { groupSettingsLookup } from '../options/group-settings.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import { ShareCounters } from './share-counters.ts'
import type { ShareDelivery } from './share-delivery.ts'
import type { LazyShareState } from './state/lazy-share-state.ts'

/** The longest time that an acknowledgement waits for the controller. */
const BARRIER_WAIT_MS_MAX = 250
const USER_MEMORY_PERCENT = 100 / 3
/** New sessions and share-partitions cannot use this part of the memory, so that windows in use can grow. */
const WINDOW_RESERVE_PERCENT = 25

interface Dependencies {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly metadata: MetadataNode
  readonly batchThreads: BatchWorkerPool
  readonly shareState: LazyShareState
}

/** The entry point to record delivery for share groups. Loads its code with the first request (ADR 55). */
export class LazyShareDelivery {
  readonly counters = new ShareCounters()
  readonly memory: MemoryPool
  readonly #dependencies: Dependencies
  #delivery: ShareDelivery | null = null
  #isClosed = false

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    const { options } = dependencies
    const userPercent = options.get('authorizer.class.name') === '' ? 100 : USER_MEMORY_PERCENT
    const limits = fixedLimits(options.get('group.share.memory.max.bytes'), () => userPercent)
    this.memory = new MemoryPool(limits, WINDOW_RESERVE_PERCENT)
    dependencies.shareState.onDeadLettersWaiting = async (group, partition) =>
      (this.#delivery ?? (await this.#load())).ensureLoaded(group, partition)
  }

  handlers(options: CommonFetchOptions): HandlersFor<'ShareFetch' | 'ShareAcknowledge'> {
    return {
      ShareFetch: async (body, context) =>
        (this.#delivery ?? (await this.#load())).fetch(options, body, context),
      ShareAcknowledge: async (body, context) =>
        (this.#delivery ?? (await this.#load())).acknowledge(options, body, context),
    }
  }

  /** Resolves to the delivery, and loads its code if necessary. */
  async open(): Promise<ShareDelivery> {
    return this.#delivery ?? this.#load()
  }

  close(): void {
    this.#isClosed = true
    this.#delivery?.close()
  }

  async #load(): Promise<ShareDelivery> {
    const { options, environment, metadata, batchThreads, shareState } = this.#dependencies
    const { ShareDelivery } = await import('./share-delivery.ts')
    const store = await shareState.open()
    this.#delivery ??= new ShareDelivery({
      store,
      environment,
      batchThreads,
      counters: this.counters,
      memory: this.memory,
      settingsOf: groupSettingsLookup(options, metadata.image),
      passBarrier: async () =>
        !metadata.barrier.isQuorumLost &&
        withTimeout(environment, BARRIER_WAIT_MS_MAX, metadata.barrier.pass(), false),
      sessionsMax: options.get('group.share.max.share.sessions'),
    })
    if (this.#isClosed) this.#delivery.close()
    return this.#delivery
  }
}
