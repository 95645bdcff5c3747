import type { Environment } from '../base/environment.ts'

/**
 * Collects the responses of one event loop iteration and delivers them in the next. undici reuses their
 * connections only then, so a caller that sent its next request immediately would open an extra connection.
 */
export class DeferredResponses {
  readonly #environment: Environment
  #batch: (() => void)[] = []

  constructor(environment: Environment) {
    this.#environment = environment
  }

  add(deliver: () => void): void {
    if (this.#batch.push(deliver) > 1) return
    this.#environment.defer(() => {
      const callbacks = this.#batch
      this.#batch = []
      this.#environment.defer(() => {
        for (const callback of callbacks) callback()
      })
    })
  }
}
