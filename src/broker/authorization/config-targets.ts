import { lackText, type Right, rightsOf, sightOf } from '../../base/rights.ts'
import { countedTopicRights, delayTopicRights, missingRight } from '../../base/service-rights.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultAlterConfigsResponse,
  defaultCreateTopicsResponse,
  defaultCreateTopicsResponseTopic,
} from '../../protocol/generated/index.ts'
import type { RequestContext } from '../net/handler.ts'
import { sourceConfigOf } from '../options/topic-config.ts'
import { answeredBy, type Check, type GuardPorts } from './guards.ts'

const TOPIC = 2

type Configs = readonly { readonly name: string; readonly value: string | null }[]
type AlterApi = 'AlterConfigs' | 'IncrementalAlterConfigs'

interface Denial {
  readonly errorCode: number
  readonly errorMessage: string
}

/** The error for a client that may not own the services that these configs start, or null (ADR 45). */
function denialOf(
  { authorizer, topics }: GuardPorts,
  { connection }: RequestContext,
  topic: string,
  configs: Configs,
): Denial | null {
  const { delayedTarget, isCounted } = sourceConfigOf(
    new Map(configs.map(({ name, value }) => [name, value?.trim() ?? ''])),
  )
  const deny = (config: string, rights: readonly Right[]): Denial | null => {
    const hasTopic = (name: string): boolean => topics.idOf(name) !== null
    const missing = missingRight(
      rights,
      hasTopic,
      rightsOf(authorizer, connection),
      sightOf(authorizer, connection),
    )
    if (missing === null) return null
    const errorMessage = `Cannot set ${config}: ${lackText(connection, missing)}`
    return { errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED, errorMessage }
  }
  return (
    (delayedTarget === null ? null : deny('delayed.target', delayTopicRights(topic, delayedTarget))) ??
    (isCounted ? deny('counter.enable', countedTopicRights(topic)) : null)
  )
}

/** Splits the items of a request into those that are allowed and the responses for the others. */
function split<Item, Refusal>(
  items: readonly Item[],
  refusalOf: (item: Item) => Refusal | null,
): { readonly allowed: Item[]; readonly refusals: Refusal[] } {
  const allowed: Item[] = []
  const refusals: Refusal[] = []
  for (const item of items) {
    const refusal = refusalOf(item)
    if (refusal === null) allowed.push(item)
    else refusals.push(refusal)
  }
  return { allowed, refusals }
}

/** CreateTopics: checks the configs that start a service. */
export const createdTargets: Check<'CreateTopics'> = (ports) => (request, context, handler) => {
  const { allowed, refusals } = split(request.topics, ({ name, configs }) => {
    const denial = denialOf(ports, context, name, configs)
    return denial && { ...defaultCreateTopicsResponseTopic(), ...denial, name, configs: [] }
  })
  if (refusals.length === 0) return handler(request, context)
  const rest =
    allowed.length === 0 ? defaultCreateTopicsResponse() : handler({ ...request, topics: allowed }, context)
  return answeredBy<'CreateTopics'>(rest, (response) => ({
    ...response,
    topics: [...response.topics, ...refusals],
  }))
}

/** AlterConfigs and IncrementalAlterConfigs: checks the configs that start a service. */
export function alteredTargets<Api extends AlterApi>(): Check<Api> {
  // The two APIs differ only in a field that this check does not read.
  const check: Check<'AlterConfigs'> = (ports) => (request, context, handler) => {
    const refusalOf = ({
      resourceType,
      resourceName,
      configs,
    }: RequestOf<'AlterConfigs'>['resources'][number]) => {
      const denial = resourceType === TOPIC ? denialOf(ports, context, resourceName, configs) : null
      return denial && { ...denial, resourceType, resourceName }
    }
    const { allowed, refusals } = split(request.resources, refusalOf)
    if (refusals.length === 0) return handler(request, context)
    const rest =
      allowed.length === 0
        ? defaultAlterConfigsResponse()
        : handler({ ...request, resources: allowed }, context)
    return answeredBy<'AlterConfigs'>(rest, (response) => ({
      ...response,
      responses: [...response.responses, ...refusals],
    }))
  }
  return check as unknown as Check<Api>
}
