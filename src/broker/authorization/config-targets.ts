import type { RequestOf } from '../../protocol/api.ts'
import {
  defaultAlterConfigsResponse,
  defaultCreateTopicsResponse,
  defaultCreateTopicsResponseTopic,
  defaultIncrementalAlterConfigsResponse,
} from '../../protocol/generated/index.ts'
import { sourceConfigOf } from '../options/topic-config.ts'
import { type Check, each, inOrder, type Right } from './guards.ts'

const TOPIC = 2

const WRITE_TOPIC: Right = { operation: 'write', type: 'topic' }
const WRITE_COUNTERS: Right = { operation: 'write', type: 'counter' }

/** A topic with the configurations that it is to have. */
interface ConfiguredTopic {
  readonly name: string
  readonly configs: readonly { readonly name: string; readonly value: string | null }[]
}

/**
 * The places to which the broker writes because of a topic's configurations: what comes of its records there is written by nobody else, so
 * whoever sets these needs the right to it.
 */
const TARGETS: readonly {
  readonly right: Right
  readonly config: string
  /** null: nothing is written. */
  of(topic: ConfiguredTopic): string | null
}[] = [
  {
    right: WRITE_TOPIC,
    config: 'delayed.target',
    of: (topic) => sourceConfigOf(valuesOf(topic)).delayedTarget,
  },
  {
    right: WRITE_COUNTERS,
    config: 'counter.enable',
    of: (topic) => (sourceConfigOf(valuesOf(topic)).isCounted ? topic.name : null),
  },
]

function valuesOf({ configs }: ConfiguredTopic): ReadonlyMap<string, string> {
  return new Map(configs.map(({ name, value }) => [name, value ?? '']))
}

function refusalOf(config: string, errorCode: number) {
  return {
    errorCode,
    errorMessage: `Setting ${config} requires write permission on the ${config === 'delayed.target' ? 'target topic' : 'counter namespace of the topic (the counter resource named after it)'}`,
  }
}

/** CreateTopics: the targets of new topics. */
export const createdTargets: Check<'CreateTopics'> = inOrder(
  ...TARGETS.map(({ right, config, of }) =>
    each<'CreateTopics', 'topics', 'topics'>(
      ['topics', 'topics'],
      right,
      of,
      ({ name }, errorCode) => ({
        ...defaultCreateTopicsResponseTopic(),
        ...refusalOf(config, errorCode),
        name,
        configs: [],
      }),
      defaultCreateTopicsResponse,
    ),
  ),
)

type AlteredResource = RequestOf<'AlterConfigs' | 'IncrementalAlterConfigs'>['resources'][number]

/** The target of a topic whose configurations are altered, by those that the request sets. */
function alteredTarget(of: (topic: ConfiguredTopic) => string | null) {
  return ({ resourceType, resourceName, configs }: AlteredResource): string | null =>
    resourceType === TOPIC ? of({ name: resourceName, configs }) : null
}

function refusedResource(config: string) {
  return ({ resourceType, resourceName }: AlteredResource, errorCode: number) => ({
    ...refusalOf(config, errorCode),
    resourceType,
    resourceName,
  })
}

/** AlterConfigs: the targets that topics are to have. */
export const replacedTargets: Check<'AlterConfigs'> = inOrder(
  ...TARGETS.map(({ right, config, of }) =>
    each<'AlterConfigs', 'resources', 'responses'>(
      ['resources', 'responses'],
      right,
      alteredTarget(of),
      refusedResource(config),
      defaultAlterConfigsResponse,
    ),
  ),
)

/** IncrementalAlterConfigs: the targets that topics are given. */
export const alteredTargets: Check<'IncrementalAlterConfigs'> = inOrder(
  ...TARGETS.map(({ right, config, of }) =>
    each<'IncrementalAlterConfigs', 'resources', 'responses'>(
      ['resources', 'responses'],
      right,
      alteredTarget(of),
      refusedResource(config),
      defaultIncrementalAlterConfigsResponse,
    ),
  ),
)
