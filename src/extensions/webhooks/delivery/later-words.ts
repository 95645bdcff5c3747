import { Choice } from '../choice/choice.ts'
import { type Definition, ORDERINGS, PARKED_POLICIES } from '../definition.ts'
import { rateProblem } from '../given-webhook.ts'
import { BODIES, MODES } from '../message/settings.ts'
import { RETRY_PROFILES } from './retry-plan.ts'

/**
 * Why this release can't serve a webhook, since a later one has taken words that are none here; null: it can. Whoever guessed would send what is not
 * wanted, or in another form.
 */
export function laterWords(definition: Definition): string | null {
  const { mode, body, ordering, when_parked_full: policy, retry } = definition
  const choice = Choice.of(definition)
  if (typeof choice === 'string') return choice
  const said: readonly (readonly [word: string | undefined, known: readonly string[]])[] = [
    [mode, MODES],
    [body, BODIES],
    [ordering, ORDERINGS],
    [policy, PARKED_POLICIES],
    [retry?.profile, RETRY_PROFILES],
  ]
  const later = said.find(([word, known]) => word !== undefined && !known.includes(word))
  return later === undefined
    ? rateProblem(definition)
    : `unsupported webhook setting '${later[0]}': this version supports ${later[1].join(', ')}`
}
