import type { MemoryPool } from '../../machine/system/memory-account.ts'
import { type Ask, askBytes } from './lock-command.ts'

/** A request that waits for a lock. */
export interface Waiter {
  readonly ask: Ask
  /** The ticket to answer; null: it has been told to ask again. */
  readonly ticket: number | null
  /** The time up to which it waits; monotonic. */
  readonly untilMs: number
  /**
   * Set if the request has an Idempotency-Key. Its grant cannot be withdrawn, because a retry gets the stored response. When its turn
   * comes, it keeps its place and must ask again, so that its broker checks the permission before the grant.
   */
  readonly mustConfirm: boolean
}

/** The requests that wait for each lock, in the order in which they came. In memory only: a new leader is asked again. */
export class WaitingLists {
  readonly #lists = new Map<string, Waiter[]>()
  readonly #memory: MemoryPool
  #count = 0

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** All that wait for any lock. */
  get count(): number {
    return this.#count
  }

  of(name: string): readonly Waiter[] {
    return this.#lists.get(name) ?? []
  }

  find(name: string, id: string): Waiter | undefined {
    return this.of(name).find(({ ask }) => ask.id === id)
  }

  /** Puts a request at the end, or in the place that it has. */
  put(waiter: Waiter): void {
    const { name, id } = waiter.ask
    const list = this.#lists.get(name) ?? []
    const index = list.findIndex(({ ask }) => ask.id === id)
    this.#charge(waiter, 1)
    if (index >= 0) {
      this.#charge(list[index]!, -1)
      list[index] = waiter
      return
    }
    list.push(waiter)
    this.#count++
    this.#lists.set(name, list)
  }

  remove({ ask: { name, id } }: Waiter): void {
    const list = this.#lists.get(name)!
    const [removed] = list.splice(
      list.findIndex(({ ask }) => ask.id === id),
      1,
    )
    this.#charge(removed!, -1)
    this.#count--
    if (list.length === 0) this.#lists.delete(name)
  }

  #charge({ ask }: Waiter, sign: 1 | -1): void {
    this.#memory.of(ask.user).add(sign * askBytes(ask))
  }
}
