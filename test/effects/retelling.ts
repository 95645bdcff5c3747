import type { Effect, SystemDecision, SystemNow } from '../../src/machine/system/system-machine.ts'
import { type WordCommand, WordCount, type WordEvent, type WordReply } from '../support/word-count.ts'
import type { DigestedWords } from './word-digest.ts'

export const OUTPUT = 'output'
/** The prefix of what is told again since it was handed back. */
export const AGAIN = 'again '

/** An event that says what was taken by a digest: the names of the records. */
export type DigestedEvent = WordEvent & { readonly names?: readonly string[] }

/** The records of a word that a machine takes together; more are too coarse for it. */
const TOGETHER_MAX = 3

/** Tells what a deleted topic was owed to the one that has taken its place. */
export class Retelling extends WordCount {
  takeDigest(digest: unknown): readonly DigestedEvent[] | null {
    const { isFine, names: all } = digest as DigestedWords
    const events: DigestedEvent[] = []
    for (const [word, names] of all) {
      if (!isFine && names.length > TOGETHER_MAX) return null
      const by = word.startsWith('-') ? -names.length : names.length
      events.push(
        this.counts.has(word)
          ? { kind: 'changed', word, by, names }
          : { kind: 'count', word, count: by, names },
      )
    }
    return events
  }

  override undeliverable(effect: Effect, now: SystemNow): SystemDecision<WordCommand, WordEvent, WordReply> {
    const effects: Effect[] = []
    for (const { key, value } of effect.records) {
      const record = { key, value: Buffer.from(AGAIN + String(value)) }
      const target = now.routeOf(OUTPUT, record, undefined)
      if (typeof target === 'object') effects.push({ target, records: [record] })
    }
    return { events: [], replies: [], timers: [], effects }
  }
}
