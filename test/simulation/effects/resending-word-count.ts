import type {
  Effect,
  ServiceContext,
  ServiceDecision,
} from '../../../src/state-machine/service/service-machine.ts'
import {
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordReply,
} from '../../support/fakes/word-count.ts'
import type { DigestedWords } from './word-count-preaggregation.ts'

export const OUTPUT = 'output'
/** The value prefix of an effect that is resent after it was undeliverable. */
export const RESENT_PREFIX = 'again '

/**
 * A word-count event that lists the names of the input records that it consumed from a digest (a
 * pre-aggregated summary).
 */
export type DigestedEvent = WordEvent & { readonly names?: readonly string[] }

/**
 * The most records per word that the word-count state machine accepts in a coarse digest (a pre-aggregated
 * summary of input records).
 */
const COARSE_RECORDS_MAX = 3

/**
 * A word-count test service that resends its pending output records for a deleted topic to the re-created
 * topic.
 */
export class ResendingWordCount extends WordCount {
  consumeDigest(digest: unknown): readonly DigestedEvent[] | null {
    const { isFine, names: namesByWord } = digest as DigestedWords
    const events: DigestedEvent[] = []
    for (const [word, names] of namesByWord) {
      if (!isFine && names.length > COARSE_RECORDS_MAX) return null
      const by = word.startsWith('-') ? -names.length : names.length
      events.push(
        this.counts.has(word)
          ? { kind: 'changed', word, by, names }
          : { kind: 'count', word, count: by, names },
      )
    }
    return events
  }

  override undeliverable(
    effect: Effect,
    context: ServiceContext,
  ): ServiceDecision<WordCommand, WordEvent, WordReply> {
    const effects: Effect[] = []
    for (const { key, value } of effect.records) {
      const record = { key, value: Buffer.from(RESENT_PREFIX + String(value)) }
      const target = context.routeOf(OUTPUT, record, undefined)
      if (typeof target === 'object') effects.push({ target, records: [record] })
    }
    return { events: [], replies: [], timers: [], effects }
  }
}
