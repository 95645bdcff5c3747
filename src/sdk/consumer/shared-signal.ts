/**
 * Wraps an `AbortSignal` to allow a listener per record. Node warns of a leak if one signal has more than ten
 * listeners.
 */
export class SharedSignal {
  readonly #signal: AbortSignal
  readonly #listeners = new Set<() => void>()

  constructor(signal: AbortSignal) {
    this.#signal = signal
    signal.addEventListener('abort', () => {
      for (const listener of [...this.#listeners]) listener()
    })
  }

  get aborted(): boolean {
    return this.#signal.aborted
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.add(listener)
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.delete(listener)
  }
}
