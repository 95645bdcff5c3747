/** Measures failover time as the longest gap between a partition's produce acknowledgements. */
export class ProduceGaps {
  readonly samplesMs: number[] = []
  readonly #lastMs = new Map<number, number>()
  readonly #watched = new Map<number, number>()

  acknowledged(partition: number, nowMs: number): void {
    this.#updateLongest(partition, nowMs)
    this.#lastMs.set(partition, nowMs)
  }

  /** Starts measuring partitions that are losing their leader. */
  watch(partitions: readonly number[]): void {
    for (const partition of partitions) this.#watched.set(partition, 0)
  }

  /** Ends the current measurement. Returns the longest gap of each watched partition. */
  settle(nowMs: number): ReadonlyMap<number, number> {
    for (const partition of this.#watched.keys()) this.#updateLongest(partition, nowMs)
    const settled = new Map(this.#watched)
    this.samplesMs.push(...settled.values())
    this.#watched.clear()
    return settled
  }

  #updateLongest(partition: number, nowMs: number): void {
    const longest = this.#watched.get(partition)
    if (longest === undefined) return
    this.#watched.set(partition, Math.max(longest, nowMs - (this.#lastMs.get(partition) ?? nowMs)))
  }
}
