import { textBytes } from '../../../../base/byte-account.ts'
import { type MemoryPool, SlotPool } from '../../../../base/memory-pool.ts'

/** The maximum number of names in the stored lists of one partition. It bounds the time to compare them. */
export const HANDLER_NAMES_MAX = 100_000
/** The memory of a list and of each name in it, without their text. */
const LIST_BYTES = 600
const NAME_BYTES = 64

/** The job names that a worker has handlers for. */
export interface HandlerList {
  readonly names: ReadonlySet<string>
  /** Adds a reference. The first is charged to the worker's user, and returns false if the list does not fit. */
  retain(): boolean
  release(): void
}

/** The handler lists of a leader's waiting and busy workers. A user's workers of one queue share equal lists. */
export class HandlerLists {
  readonly #lists = new Map<string, HandlerList>()
  readonly #memory: MemoryPool
  readonly #slots: SlotPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
    this.#slots = new SlotPool(HANDLER_NAMES_MAX, memory.limits.userPercent)
  }

  /** Returns the list with these names. Call `retain` to keep it beyond the current command. */
  of(queue: string, user: string | null, names: readonly string[]): HandlerList {
    const key = JSON.stringify([queue, user, names.toSorted()])
    return this.#lists.get(key) ?? this.#create(key, user, new Set(names))
  }

  #create(key: string, user: string | null, names: ReadonlySet<string>): HandlerList {
    const bytes = LIST_BYTES + names.size * NAME_BYTES + 2 * textBytes(key)
    const charge = (sign: 1 | -1) => {
      this.#memory.of(user).add(sign * bytes)
      this.#slots.of(user).add(sign * names.size)
    }
    let referenceCount = 0
    const list: HandlerList = {
      names,
      retain: () => {
        if (referenceCount === 0) {
          // Lists use the pool's reserve, so that the workers of a full queue can wait.
          if (!this.#slots.of(user).fits(names.size) || !this.#memory.of(user).canGrow(bytes)) return false
          charge(1)
          this.#lists.set(key, list)
        }
        referenceCount++
        return true
      },
      release: () => {
        if (--referenceCount > 0) return
        charge(-1)
        this.#lists.delete(key)
      },
    }
    return list
  }
}

/** A worker's handlers. Null if it takes all jobs, and undefined if this leader has not stored them. */
export type Handlers = HandlerList | null | undefined

/** Returns the names that are in any of the lists. */
export function namesOf(lists: Iterable<Handlers>): Set<string> {
  const names = new Set<string>()
  for (const list of lists) for (const name of list?.names ?? []) names.add(name)
  return names
}

/** Returns whether two lists share some names but not all, as they do during a deployment. */
export function haveMismatch(lists: Iterable<Handlers>): boolean {
  const firstListOf = new Map<string, HandlerList>()
  for (const list of lists) {
    if (!list) continue
    const [first, ...others] = new Set(Array.from(list.names, (name) => firstListOf.get(name)))
    if (others.length > 0 || (first && first.names.size !== list.names.size)) return true
    if (!first) for (const name of list.names) firstListOf.set(name, list)
  }
  return false
}
