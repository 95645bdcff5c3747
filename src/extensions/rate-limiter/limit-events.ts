import type { Owner } from '../../base/owner.ts'
import type { Effect, EffectRecord, SystemNow } from '../../machine/system/system-machine.ts'
import { rightsToSeeKeys } from './rule.ts'

/** A check that is worth an event: one that was allowed close to the limit's end, rejected, or let pass by a limit in the shadow. */
export type Notable = 'near' | 'rejected' | 'shadow'

/** The key of a limit that events are about. */
interface Subject {
  readonly topic: string
  readonly owner?: Owner | undefined
  readonly domain: string
  readonly limit: string
  readonly key: string
}

/** The limits of one second's events: the keys of one owner, the keys of all owners, and the bytes. */
const OWNER_KEYS_MAX = 1_000
const KEYS_MAX = 10_000
const BYTES_MAX = 1024 * 1024

/** The events of a second, to be records of the topics that limits name: one for each key, with its counts. */
export class LimitEvents {
  readonly #counts = new Map<string, Subject & Record<Notable, number>>()
  readonly #keyCounts = new Map<string | undefined, number>()

  get isEmpty(): boolean {
    return this.#counts.size === 0
  }

  add(subject: Subject, notable: Notable, count = 1): void {
    const { topic, domain, limit, key } = subject
    const id = `${topic} ${domain} ${limit} ${key}`
    let counts = this.#counts.get(id)
    if (counts === undefined) {
      const keyCount = this.#keyCountOf(subject)
      if (keyCount >= OWNER_KEYS_MAX || this.#counts.size >= KEYS_MAX) return
      this.#keyCounts.set(subject.owner?.name, keyCount + 1)
      counts = { ...subject, near: 0, rejected: 0, shadow: 0 }
      this.#counts.set(id, counts)
    }
    counts[notable] += count
  }

  #keyCountOf({ owner }: Subject): number {
    return this.#keyCounts.get(owner?.name) ?? 0
  }

  /** Hands over the second's records, except those whose topic is missing or whose owner lacks a permission. */
  take(now: SystemNow): readonly Effect[] {
    // Owners with few events come first, so that a flood loses only its own.
    const all = [...this.#counts.values()].sort(
      (one, other) => this.#keyCountOf(one) - this.#keyCountOf(other),
    )
    this.#keyCounts.clear()
    this.#counts.clear()
    const effects: Effect[] = []
    let byteLength = 0
    for (const { topic, owner, ...event } of all) {
      if (now.denialOf(owner, event, rightsToSeeKeys) !== null) continue
      const record: EffectRecord = { key: Buffer.from(event.key), value: Buffer.from(JSON.stringify(event)) }
      byteLength += record.key!.length + record.value!.length
      if (byteLength > BYTES_MAX) break
      const target = now.routeOf(topic, record, owner)
      const user = owner?.name
      if (typeof target !== 'string' && !now.isBlocked(target, user))
        effects.push({ target, records: [record], user })
    }
    return effects
  }
}
