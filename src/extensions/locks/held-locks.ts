import { StateMap } from '../../machine/state-map.ts'
import type { MemoryPool } from '../../machine/system/memory-account.ts'
import { askBytes, type Grant } from './lock-command.ts'

/** The events of locks. Each sets a whole value. */
export type LockEvent =
  /** Somebody holds a lock, or has renewed it. */
  | { readonly kind: 'granted'; readonly grant: Grant }
  | { readonly kind: 'gone'; readonly token: number }
  /** The last token that was given, whether anybody still holds a lock by it or not. */
  | { readonly kind: 'counted'; readonly token: number }

/** The locks that are held, and the last token: all that is in the log. */
export class HeldLocks {
  readonly #grants = new StateMap<number, Grant>()
  /** Each by their tokens, and none empty. */
  readonly #byName = new Map<string, Grant[]>()
  readonly #memory: MemoryPool
  #lastToken = 0

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** The last token that was given to anybody. */
  get lastToken(): number {
    return this.#lastToken
  }

  /** The number of grants. */
  get count(): number {
    return this.#grants.size
  }

  get(name: string, token: number): Grant | undefined {
    const grant = this.#grants.get(token)
    return grant?.name === name ? grant : undefined
  }

  /** The grants of a lock, by their tokens, until the next event. */
  of(name: string): readonly Grant[] {
    return this.#byName.get(name) ?? []
  }

  names(): Iterable<string> {
    return this.#byName.keys()
  }

  *all(): Iterable<Grant> {
    for (const [, grant] of this.#grants.entries()) yield grant
  }

  apply(event: LockEvent): void {
    if (event.kind === 'gone') {
      const grant = this.#grants.get(event.token)
      if (grant === undefined) return
      this.#grants.delete(event.token)
      this.#memory.of(grant.user).add(-askBytes(grant))
      const grants = this.#byName.get(grant.name)!
      grants.splice(grants.indexOf(grant), 1)
      if (grants.length === 0) this.#byName.delete(grant.name)
      return
    }
    const { token } = event.kind === 'counted' ? event : event.grant
    this.#lastToken = Math.max(this.#lastToken, token)
    if (event.kind === 'counted') return
    this.#put(event.grant)
  }

  #put(grant: Grant): void {
    const { name, token } = grant
    const known = this.#grants.get(token)
    const grants = this.#byName.get(name) ?? []
    if (known !== undefined) this.#memory.of(known.user).add(-askBytes(known))
    this.#memory.of(grant.user).add(askBytes(grant))
    this.#grants.set(token, grant)
    this.#byName.set(name, grants)
    if (known !== undefined) {
      grants[grants.indexOf(known)] = grant
      return
    }
    // Most are the newest; a replay may tell of them in another order.
    let at = grants.length
    while (at > 0 && grants[at - 1]!.token > token) at--
    grants.splice(at, 0, grant)
  }

  *checkpoint(): Generator<LockEvent, void, undefined> {
    yield { kind: 'counted', token: this.#lastToken }
    for (const [, grant] of this.#grants.entriesOfNow()) yield { kind: 'granted', grant }
  }
}
