import type { Timer } from '../../base/environment.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import type { SourceDependencies } from './partition-leader-query.ts'

/** How long a partition reader is cached after use. It may hold a large decompressed batch. */
const CACHE_TTL_MS = 500

type Dependencies = Pick<SourceDependencies, 'batchThreads' | 'environment'>

/** Keeps idle partition readers briefly, because the next read is likely to continue in the same batch. */
export class SourcePartitionCache {
  readonly #dependencies: Dependencies
  readonly #idleMax: number
  readonly #idle = new Map<Partition, { readonly source: SourcePartition; readonly timer: Timer }>()

  constructor(dependencies: Dependencies, idleMax = Number.POSITIVE_INFINITY) {
    this.#dependencies = dependencies
    this.#idleMax = idleMax
  }

  /** Returns a reader for the exclusive use of the caller. */
  acquire(partition: Partition): SourcePartition {
    const { batchThreads, environment } = this.#dependencies
    return this.#remove(partition) ?? new SourcePartition(partition, batchThreads, environment)
  }

  /** Caches a reader. If the cache is full, drops the oldest one. */
  release(partition: Partition, source: SourcePartition): void {
    this.#remove(partition)
    if (this.#idle.size >= this.#idleMax) this.#remove(this.#idle.keys().next().value!)
    const timer = this.#dependencies.environment.setTimer(CACHE_TTL_MS, () => this.#idle.delete(partition))
    this.#idle.set(partition, { source, timer })
  }

  #remove(partition: Partition): SourcePartition | undefined {
    const cached = this.#idle.get(partition)
    cached?.timer.cancel()
    this.#idle.delete(partition)
    return cached?.source
  }
}
