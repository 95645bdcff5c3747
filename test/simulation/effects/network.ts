import type { Environment } from '../../../src/base/environment.ts'
import type { Random } from '../../fuzz/random.ts'

/** Per-message probabilities, each in [0, 1]. */
interface DeliveryProbabilities {
  readonly inOrder: number
  readonly duplicated: number
  readonly lost: number
}

const TIMEOUT_MS = 1_000

/** A simulated network that delays, reorders, duplicates and drops requests and responses. */
export class Network {
  /** If true, every message arrives exactly once and in order. */
  isReliable = false
  readonly #random: Random
  readonly #environment: Environment
  readonly #probabilities: DeliveryProbabilities
  readonly #messages: (() => void)[] = []

  constructor(random: Random, environment: Environment, probabilities: DeliveryProbabilities) {
    this.#random = random
    this.#environment = environment
    this.#probabilities = probabilities
  }

  /** The number of messages in flight. */
  get count(): number {
    return this.#messages.length
  }

  /**
   * Runs `work` as a remote call. Resolves to its result, or to `timeoutResult` on a timeout. After a
   * timeout, `work` may have run or may still run.
   */
  call<Result>(work: () => Promise<Result>, timeoutResult: Result): Promise<Result> {
    return new Promise((resolve) => {
      const timer = this.#environment.setTimer(TIMEOUT_MS, () => resolve(timeoutResult))
      const respond = (result: Result) =>
        this.#send(() => {
          timer.cancel()
          resolve(result)
        })
      this.#send(() => void work().then(respond))
    })
  }

  /** Delivers one message. */
  deliver(): void {
    const index =
      this.isReliable || this.#random.chance(this.#probabilities.inOrder) ? 0 : this.#random.below(this.count)
    const [message] = this.#messages.splice(index, 1)
    message?.()
  }

  #send(message: () => void): void {
    if (!this.isReliable && this.#random.chance(this.#probabilities.lost)) return
    this.#messages.push(message)
    if (!this.isReliable && this.#random.chance(this.#probabilities.duplicated)) this.#messages.push(message)
  }
}
