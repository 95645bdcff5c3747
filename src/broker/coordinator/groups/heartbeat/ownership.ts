import { addTo, getOrCreate } from '../../../../base/collections.ts'
import { type CurrentAssignment, type HeartbeatMember, UNASSIGNED } from './member.ts'

/**
 * An index of the partitions that a group's members own. Owning a partition holds one or more claims on it, and
 * members must not share a claim. Claims are counted, because the replay of a compacted log can show two
 * owners until it reaches later records (KAFKA-17306).
 */
export class Ownership<Metadata> {
  readonly #counts = new Map<string, Map<number, number>>()
  readonly #claimsOf: (metadata: Metadata, key: string) => readonly string[]

  constructor(claimsOf: (metadata: Metadata, key: string) => readonly string[]) {
    this.#claimsOf = claimsOf
  }

  /** Adds or removes the claims of everything that a member owns, except the partitions that `except` has too. */
  count(
    { metadata, current }: HeartbeatMember<Metadata>,
    change: 1 | -1,
    except: CurrentAssignment = UNASSIGNED,
  ): void {
    const countKey = (partitions: ReadonlyMap<number, number>, key: string) => {
      const assigned = except.assigned.get(key)
      const revoking = except.revoking.get(key)
      if (partitions === assigned || partitions === revoking) return
      for (const claim of this.#claimsOf(metadata, key)) {
        const counts = getOrCreate(this.#counts, claim, () => new Map())
        for (const partition of partitions.keys())
          if (!assigned?.has(partition) && !revoking?.has(partition)) addTo(counts, partition, change)
        if (counts.size === 0) this.#counts.delete(claim)
      }
    }
    current.assigned.forEach(countKey)
    current.revoking.forEach(countKey)
  }

  /** Returns a test for whether a partition is free of other members' claims. Valid until the member changes. */
  freeTestFor(member: HeartbeatMember<Metadata>): (key: string, partition: number) => boolean {
    let own: Ownership<Metadata> | undefined
    let last: { readonly key: string; readonly claims: readonly string[] } | undefined
    return (key, partition) => {
      if (last?.key !== key) last = { key, claims: this.#claimsOf(member.metadata, key) }
      return last.claims.every((claim) => {
        const count = this.#counts.get(claim)?.get(partition)
        if (count === undefined) return true
        if (own === undefined) {
          own = new Ownership(this.#claimsOf)
          own.count(member, 1)
        }
        return count === own.#counts.get(claim)?.get(partition)
      })
    }
  }
}
