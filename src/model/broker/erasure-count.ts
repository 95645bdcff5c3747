/** The characters that spreadsheets and SQL clients put around a key. `\s` includes the no-break space and the byte order mark. */
const PADDING = '[\\s\\p{Cf}\\p{Quotation_Mark}`<>,;|]'
/** The lookbehind keeps the time linear. Excel writes `="007"` to keep leading zeros. */
const PADDED_ENDS = new RegExp(`^(?:=")?${PADDING}*|(?<!${PADDING})${PADDING}+$`, 'gu')
const WARNINGS_MAX = 20

/** Returns a key without the spaces, quotes and separators around it. */
export function trimKey(key: string): string {
  return key.replace(PADDED_ENDS, '').replaceAll('""', '"')
}

/** The matching records in a topic, or in a part of it. */
export interface TopicMatches {
  readonly topic: string
  /** Null if the topic could not be read. */
  readonly count: number | null
  readonly warning: string | null
}

/** One page of a dry run. See `ErasurePreview` in the HTTP API. */
interface ErasureCountPage {
  readonly matches: readonly TopicMatches[]
  readonly matched_keys?: readonly number[]
  readonly near_misses?: readonly { readonly index: number; readonly found: string }[]
  readonly next: string | null
}

/** Adds up the pages of an erasure's dry run, in the broker, the CLI and the console. */
export class ErasureCount {
  readonly topics = new Map<string, TopicMatches>()
  /** The index of each key that has records. */
  readonly matchedKeys = new Set<number>()
  /** The cursor of the next page, or null after the last. */
  next: string | null = ''
  readonly #nearMisses = new Map<number, string>()

  add(page: ErasureCountPage): this {
    for (const { topic, count, warning } of page.matches) {
      const { count: sum = null, warning: earlier = null } = this.topics.get(topic) ?? {}
      this.topics.set(topic, { topic, count: addCounts(sum, count), warning: warning ?? earlier })
    }
    for (const index of page.matched_keys ?? []) this.matchedKeys.add(index)
    for (const { index, found } of page.near_misses ?? []) this.#nearMisses.set(index, found)
    this.next = page.next
    return this
  }

  /** The number of matching records so far, or null if no topic was read. */
  get recordCount(): number | null {
    return Array.from(this.topics.values(), ({ count }) => count).reduce(addCounts, null)
  }

  /** Whether every record was read. */
  get isExact(): boolean {
    return this.next === null && [...this.topics.values()].every(({ warning }) => warning === null)
  }

  /**
   * Checks the distinct keys of the dry run for padding. `isMisread` means that a key has records only in its other form.
   * `isDoubtful` also holds if that cannot be ruled out.
   */
  checkKeys(keys: readonly string[]): { warnings: string[]; isMisread: boolean; isDoubtful: boolean } {
    const { isExact } = this
    const misread: string[] = []
    const unchecked: string[] = []
    const similar: string[] = []
    for (const [index, key] of keys.entries()) {
      const found = this.#nearMisses.get(index)
      if (this.matchedKeys.has(index)) {
        if (found) similar.push(`the key ${quote(key)} matches, but the records of ${quote(found)} stay`)
      } else if (found) misread.push(`the key ${quote(key)} matches no record, but ${quote(found)} does`)
      else if (!isExact && trimKey(key) !== key)
        unchecked.push(
          `the key ${quote(key)} may stand for ${quote(trimKey(key))}; not all records were read`,
        )
    }
    const warnings = [...misread, ...unchecked, ...similar]
    const omitted = warnings.splice(WARNINGS_MAX).length
    if (omitted > 0) warnings.push(`and ${omitted} more`)
    return { warnings, isMisread: misread.length > 0, isDoubtful: misread.length + unchecked.length > 0 }
  }
}

/** Formats the counts of an `ErasureSummary` of the HTTP API. */
export function formatErasureCounts(summary: {
  readonly record_count: number | null
  readonly unmatched_key_count: number | null
  readonly is_count_exact: boolean
}): { records: string; unmatchedKeys: string } {
  const format = (count: number | null, bound: string) =>
    `${summary.is_count_exact || !count ? '' : bound}${count ?? 'unknown'}`
  return {
    records: format(summary.record_count, 'at least '),
    unmatchedKeys: format(summary.unmatched_key_count, 'at most '),
  }
}

function addCounts(sum: number | null, count: number | null): number | null {
  return count === null ? sum : count + (sum ?? 0)
}

/** Quotes a key, and escapes its invisible characters. */
function quote(key: string): string {
  const spell = (character: string) => `\\u{${character.codePointAt(0)!.toString(16)}}`
  return `'${key.replace(/(?! )[\s\p{Cc}\p{Cf}]/gu, spell)}'`
}
