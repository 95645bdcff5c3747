import { fieldProblem, LIMIT_FIELDS, limitProblem } from '../../base/rate/definition.ts'
import { type ApiDefinition, fromApiNames } from './api-names.ts'
import { Choice } from './choice/choice.ts'
import { letterTopic } from './dead-letter-topic.ts'
import type { Definition } from './definition.ts'
import { secretProblem } from './message/secret.ts'
import { type Mode, settingsProblem } from './message/settings.ts'
import { tlsProblem } from './tls-problem.ts'

/** A webhook as clients send it: its name in the path or with it, and what they were shown beside. */
export type GivenWebhook = ApiDefinition & {
  readonly id?: string
  readonly secret?: string
  readonly secrets?: unknown
  readonly state?: unknown
}

/** The most bytes of a definition as JSON. */
const DEFINITION_BYTES_MAX = 100_000
/** Each one is encrypted separately. */
const URL_PARAMETERS_MAX = 50
const TOPIC = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$/
/** Begins the names of topics that the broker keeps for itself. */
const INTERNAL = '__'

/** The definition in a request, without the fields that are not stored in it. */
export function definitionIn({
  id: _,
  secret: _secret,
  secrets: _secrets,
  state: _state,
  ...fields
}: GivenWebhook): Definition {
  return fromApiNames(fields)
}

/** The first thing that is wrong with a webhook, in words for whoever gave it; null: nothing is, but perhaps its URL. */
export function definitionProblem(
  definition: Definition,
  secret: string | null,
  currentSecret: string | null,
): string | null {
  if (Buffer.byteLength(JSON.stringify(definition)) > DEFINITION_BYTES_MAX)
    return `webhook definition is too large: the limit is ${DEFINITION_BYTES_MAX} bytes of JSON`
  if (definition.url.split('&').length > URL_PARAMETERS_MAX)
    return `the webhook URL can have at most ${URL_PARAMETERS_MAX} query parameters`
  const choice = Choice.of(definition)
  return (
    topicsProblem(definition) ??
    (typeof choice === 'string' ? choice : null) ??
    settingsProblem(definition) ??
    signingProblem(definition.mode ?? 'standard', secret, currentSecret) ??
    rateProblem(definition) ??
    tlsProblem(definition.tls) ??
    handshakeProblem(definition)
  )
}

function topicsProblem(definition: Definition): string | null {
  const { topics, dead_letter: letters } = definition
  for (const name of letters === undefined ? topics : [...topics, letters]) {
    if (!TOPIC.test(name))
      return `invalid topic name '${name}': use up to 249 letters, digits, dots, hyphens and underscores`
    if (name.startsWith(INTERNAL))
      return `a webhook cannot use topic ${name}: names that start with __ are reserved for internal topics`
  }
  if (new Set(topics).size < topics.length)
    return 'the webhook field topics lists the same topic more than once'
  for (const topic of topics) {
    const letter = letterTopic(definition, topic)
    if (!TOPIC.test(letter))
      return `the default dead-letter topic name ${letter} is longer than 249 characters: set the webhook field dead_letter to a shorter name`
    if (topics.includes(letter))
      return `the dead-letter topic ${letter} is also a source topic of this webhook: set dead_letter to a different topic`
  }
  return null
}

/** Looks whether deliveries can be signed, by the secret that is given or by those that are there. */
function signingProblem(mode: Mode, secret: string | null, currentSecret: string | null): string | null {
  if (secret !== null) return secretProblem(secret, mode)
  const isUnfit = mode !== 'raw' && currentSecret !== null && secretProblem(currentSecret, mode) !== null
  return isUnfit
    ? `the webhook's current signing secret is not valid for mode ${mode}: set a new secret in the same request`
    : null
}

/** The first thing that is wrong with the pace of a webhook; null: nothing is. */
export function rateProblem({ rate_limit: rate }: Definition): string | null {
  if (rate === undefined) return null
  const fault = fieldProblem(rate, LIMIT_FIELDS) ?? limitProblem(rate)
  return fault === null ? null : `rate_limit: ${fault}`
}

function handshakeProblem({ handshake, mode = 'standard' }: Definition): string | null {
  return handshake === true && !mode.startsWith('cloudevents')
    ? `the webhook option handshake requires mode cloudevents_binary or cloudevents_structured; got mode ${mode}`
    : null
}
