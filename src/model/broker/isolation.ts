/** How long a broker must have reached neither the controller nor a majority of the brokers to count as isolated. */
export const ISOLATION_MS = 5_000

export const ISOLATED_MESSAGE =
  'this broker reaches neither the controller nor a majority of the brokers; use another broker'

/**
 * Whether a broker is cut off from its cluster. It cannot tell a network partition from an outage of the others. It
 * therefore sends clients away, but still serves each request that it can (ADR 113).
 */
export class Isolation {
  #isIsolated = false
  readonly #listeners: (() => void)[] = []

  get isIsolated(): boolean {
    return this.#isIsolated
  }

  /** Calls `listener` each time the broker becomes isolated. */
  onIsolated(listener: () => void): void {
    this.#listeners.push(listener)
  }

  update(isIsolated: boolean): void {
    const hasBegun = isIsolated && !this.#isIsolated
    this.#isIsolated = isIsolated
    if (hasBegun) for (const listener of this.#listeners) listener()
  }
}
