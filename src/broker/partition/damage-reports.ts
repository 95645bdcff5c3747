import type { Partition } from './partition.ts'

type Listener = (partition: Partition, path: string) => void

/**
 * Reports unreadable segment files to the scrubber (the background corruption check). Coordinators and
 * services replay their logs before the scrubber starts, and may never read them again, so early reports are
 * buffered.
 */
export class DamageReports {
  readonly #pending = new Map<string, Partition>()
  #listener: Listener | null = null

  report(partition: Partition, path: string): void {
    if (this.#listener === null) this.#pending.set(path, partition)
    else this.#listener(partition, path)
  }

  /** Sets the only listener, and calls it for each earlier report. */
  listen(listener: Listener): void {
    this.#listener = listener
    for (const [path, partition] of this.#pending) listener(partition, path)
    this.#pending.clear()
  }
}
