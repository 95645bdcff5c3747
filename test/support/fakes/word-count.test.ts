import { it } from 'vitest'
import { expectCheckpointEquivalence } from '../checkers/checkpoint-equivalence.ts'
import fc from '../data/seeded-fast-check.ts'
import { WordCount, type WordEvent } from './word-count.ts'

it('WordCount restores the same state from a checkpoint started at any point', () => {
  const word = fc.constantFrom('a', 'b', 'c')
  const change = fc.record({ word, by: fc.constantFrom(-1, 1), later: fc.boolean() })
  fc.assert(
    fc.property(fc.array(change, { maxLength: 30 }), (changes) => {
      const create = () => new WordCount({ add: () => {} })
      const events: WordEvent[] = []
      const decider = create()
      for (const [id, { word, by, later }] of changes.entries()) {
        const event: WordEvent = decider.counts.has(word)
          ? { kind: 'changed', word, by }
          : { kind: 'count', word, count: by }
        const decided: WordEvent[] = later ? [{ kind: 'waiting', id, word, dueMs: id }] : [event]
        if (id % 7 === 3) decided.push({ kind: 'due', id: id - 3 })
        for (const one of decided) decider.apply(one)
        events.push(...decided)
      }
      expectCheckpointEquivalence<WordEvent, WordCount>(create, events, (machine) => machine.describe())
    }),
  )
})
