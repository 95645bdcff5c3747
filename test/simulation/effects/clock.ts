import { ManualEnvironment } from '../../../src/base/environment.ts'

/** A manual clock that defers end-of-iteration callbacks until `settle` is called. */
export class Clock extends ManualEnvironment {
  #deferred: (() => void)[] = []

  override defer(callback: () => void): void {
    this.#deferred.push(callback)
  }

  /** Runs all pending work that does not wait for a timer. */
  async settle(): Promise<void> {
    for (;;) {
      await new Promise((resolve) => setImmediate(resolve))
      if (this.#deferred.length === 0) return
      const deferred = this.#deferred
      this.#deferred = []
      for (const callback of deferred) callback()
    }
  }
}
