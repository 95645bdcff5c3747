import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { keyReadPermissions } from '../rules/limit-rule.ts'

/**
 * A check outcome that is published to a rate limit's events topic: allowed with little quota left, rejected,
 * or allowed only because of shadow (dry-run) mode.
 */
export type NotableOutcome = 'near' | 'rejected' | 'shadow'

/** The rate limit and key that an event describes, and the topic that receives the event. */
interface EventSubject {
  readonly topic: string
  readonly owner?: Owner | undefined
  readonly domain: string
  readonly limit: string
  readonly key: string
}

/** The keys that get an event in one second: 10,000 in total, of which one limit can take 1,000. */
const KEY_LIMITS = { ...fixedLimits(10_000, () => 12.5), resourcePercent: () => 80 }
/** The total size of one second's events. */
const BYTES_MAX = 1024 * 1024

/**
 * Aggregates one second of rejected and near-limit checks into one record per key, for each rate limit's
 * `events` topic.
 */
export class LimitEventBuffer {
  readonly #counts = new Map<string, EventSubject & Record<NotableOutcome, number>>()
  #keys = new MemoryPool(KEY_LIMITS)

  get isEmpty(): boolean {
    return this.#counts.size === 0
  }

  add(subject: EventSubject, outcome: NotableOutcome, count = 1): void {
    const { topic, domain, limit, key } = subject
    const id = `${topic} ${domain} ${limit} ${key}`
    let counts = this.#counts.get(id)
    if (counts === undefined) {
      const share = this.#keys.of(subject.owner?.name).resource(`${domain} ${limit}`)
      if (!share.fits(1)) return
      share.add(1)
      counts = { ...subject, near: 0, rejected: 0, shadow: 0 }
      this.#counts.set(id, counts)
    }
    counts[outcome] += count
  }

  #keyCountOf({ owner }: EventSubject): number {
    return this.#keys.of(owner?.name).usedBytes
  }

  /**
   * Empties the buffer and returns the records to write. Drops records whose topic is missing or blocked, or
   * whose owner lacks a permission.
   */
  drain(context: ServiceContext): readonly Effect[] {
    // Owners with few events come first, so that one owner's flood drops only that owner's events.
    const sorted = [...this.#counts.values()].sort((a, b) => this.#keyCountOf(a) - this.#keyCountOf(b))
    this.#keys = new MemoryPool(KEY_LIMITS)
    this.#counts.clear()
    const effects: Effect[] = []
    let byteLength = 0
    for (const { topic, owner, ...event } of sorted) {
      if (context.denialOf(owner, event, keyReadPermissions) !== null) continue
      const record: EffectRecord = { key: Buffer.from(event.key), value: Buffer.from(JSON.stringify(event)) }
      byteLength += record.key!.length + record.value!.length
      if (byteLength > BYTES_MAX) break
      const target = context.routeOf(topic, record, owner)
      const user = owner?.name
      if (typeof target !== 'string' && !context.isBlocked(target, user))
        effects.push({ target, records: [record], user })
    }
    return effects
  }
}
