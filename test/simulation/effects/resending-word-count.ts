import type {
  Effect,
  ServiceContext,
  ServiceDecision,
} from '../../../src/state-machine/service/service-machine.ts'
import {
  type DigestedWords,
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordReply,
} from '../../support/fakes/word-count.ts'

export const OUTPUT = 'output'
/** The value prefix of an effect that is resent after it was undeliverable. */
export const RESENT_PREFIX = 'again '

/** The most records that the state machine accepts in a digest that is not fine-grained. */
const COARSE_RECORDS_MAX = 3

/**
 * A word-count test service that resends its pending output records for a deleted topic to the re-created
 * topic.
 */
export class ResendingWordCount extends WordCount {
  override consumeDigest(digest: DigestedWords, context: ServiceContext) {
    const isTooCoarse = !digest.isFineGrained && digest.records.length > COARSE_RECORDS_MAX
    return isTooCoarse ? null : super.consumeDigest(digest, context)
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
