import { getOrCreate, partitionPoint } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { type LockGrant, lockRequestBytes } from './lock-command.ts'

/** An event in the log of the lock service. Each event sets a complete value rather than a delta. */
export type LockEvent =
  /** A client acquired or renewed a lock. */
  | { readonly kind: 'granted'; readonly grant: LockGrant }
  | { readonly kind: 'removed'; readonly token: number }
  /** Records the highest fencing token issued, even if its lease has ended. */
  | { readonly kind: 'last-token'; readonly token: number }

/**
 * The replicated state of one lock partition: the current lock holders and the highest fencing token issued.
 */
export class LockGrantStore {
  readonly #grants = new StateMap<number, LockGrant>()
  /** The grants of each lock, sorted by fencing token. Free locks have no entry. */
  readonly #byName = new SortedStateMap<LockGrant[]>()
  readonly #memory: MemoryPool
  #lastToken = 0

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** The highest fencing token issued for any lock on this partition. */
  get lastToken(): number {
    return this.#lastToken
  }

  /** The number of current holders across all locks. */
  get count(): number {
    return this.#grants.size
  }

  get(name: string, token: number): LockGrant | undefined {
    const grant = this.#grants.get(token)
    return grant?.name === name ? grant : undefined
  }

  /**
   * Returns the holders of a lock, sorted by fencing token. The array is valid only until the next event is
   * applied.
   */
  holdersOf(name: string): readonly LockGrant[] {
    return this.#byName.get(name) ?? []
  }

  /** Returns one page of the names of the held locks. */
  names(page: PageRequest): string[] {
    return this.#byName.page(page).map(([name]) => name)
  }

  *all(): Iterable<LockGrant> {
    for (const [, grant] of this.#grants.entries()) yield grant
  }

  apply(event: LockEvent): void {
    if (event.kind === 'removed') {
      const grant = this.#grants.get(event.token)
      if (grant === undefined) return
      this.#grants.delete(event.token)
      this.#memory.of(grant.user).add(-lockRequestBytes(grant))
      const grants = this.#byName.get(grant.name)!
      grants.splice(grants.indexOf(grant), 1)
      if (grants.length === 0) this.#byName.delete(grant.name)
      return
    }
    const { token } = event.kind === 'last-token' ? event : event.grant
    this.#lastToken = Math.max(this.#lastToken, token)
    if (event.kind === 'granted') this.#put(event.grant)
  }

  #put(grant: LockGrant): void {
    const { name, token } = grant
    const existing = this.#grants.get(token)
    const grants = getOrCreate(this.#byName, name, () => [])
    if (existing !== undefined) this.#memory.of(existing.user).add(-lockRequestBytes(existing))
    this.#memory.of(grant.user).add(lockRequestBytes(grant))
    this.#grants.set(token, grant)
    // A grant is usually the newest, but replay can deliver grants out of order.
    const index = partitionPoint(grants, (other) => other.token < token)
    grants.splice(index, existing === undefined ? 0 : 1, grant)
  }

  *checkpoint(): Generator<LockEvent, void, undefined> {
    yield { kind: 'last-token', token: this.#lastToken }
    for (const [, grant] of this.#grants.checkpointEntries()) yield { kind: 'granted', grant }
  }
}
