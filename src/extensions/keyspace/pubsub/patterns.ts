import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { matchesGlob } from '../commands/glob.ts'
import { LimitError, type WorkMeter } from '../limit-error.ts'

const FROM_FIRST_WILDCARD = /[*?[\\].*/s

/** The patterns that start with the same literal text, and so match only channels that start with it too. */
interface PatternGroup {
  readonly prefix: ByteString
  readonly patterns: ByteString[]
}

/** Finds the patterns that may match a channel. Patterns below other prefixes cost nothing. */
export class PatternIndex {
  /** Sorted by prefix. No prefix starts with another. */
  readonly #groups: PatternGroup[] = []

  constructor(patterns: Iterable<ByteString>) {
    const entries = Array.from(patterns, (pattern) => ({
      pattern,
      prefix: pattern.replace(FROM_FIRST_WILDCARD, ''),
    }))
    entries.sort((a, b) => Number(a.prefix > b.prefix) - Number(a.prefix < b.prefix))
    for (const { pattern, prefix } of entries) {
      const last = this.#groups.at(-1)
      if (last !== undefined && prefix.startsWith(last.prefix)) last.patterns.push(pattern)
      else this.#groups.push({ prefix, patterns: [pattern] })
    }
  }

  groupOf(channel: ByteString): PatternGroup | undefined {
    for (let low = 0, high = this.#groups.length; low < high; ) {
      const middle = (low + high) >> 1
      const group = this.#groups[middle]!
      if (channel.startsWith(group.prefix)) return group
      if (group.prefix < channel) low = middle + 1
      else high = middle
    }
    return undefined
  }
}

/** Matches patterns until it has done a given amount of work, in units of about 1 µs. */
export class BoundedMatcher implements WorkMeter {
  work = 0
  readonly #workMax: number

  constructor(workMax: number) {
    this.#workMax = workMax
  }

  /** Returns the patterns that match a channel, or null if the work is used up. */
  match(patterns: readonly ByteString[], channel: ByteString): ByteString[] | null {
    if (this.work > this.#workMax) return null
    try {
      this.spend(patterns.length)
      return patterns.filter((pattern) => matchesGlob(pattern, channel, this))
    } catch (error) {
      if (error instanceof LimitError) return null
      throw error
    }
  }

  spend(work: number): void {
    this.work += work
    if (this.work > this.#workMax) throw new LimitError('ERR the patterns exceeded their work limit', 'work')
  }
}
