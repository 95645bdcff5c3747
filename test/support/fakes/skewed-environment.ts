import type { Environment, Timer } from '../../../src/base/environment.ts'

/** An environment whose wall clock is `skewMs` ahead of another one's. Everything else is shared. */
export class SkewedEnvironment implements Environment {
  skewMs: number
  readonly #base: Environment

  constructor(base: Environment, skewMs = 0) {
    this.#base = base
    this.skewMs = skewMs
  }

  wallMs(): number {
    return this.#base.wallMs() + this.skewMs
  }

  monotonicMs(): number {
    return this.#base.monotonicMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#base.setTimer(delayMs, callback)
  }

  defer(callback: () => void): void {
    this.#base.defer(callback)
  }

  randomBytes(count: number): Buffer {
    return this.#base.randomBytes(count)
  }

  random(): number {
    return this.#base.random()
  }
}
