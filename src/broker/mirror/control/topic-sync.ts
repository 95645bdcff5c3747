import { getOrCreate } from '../../../base/collections.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import {
  type ConfigAlteration,
  defaultTopicCreation,
  type TopicCreation,
} from '../../metadata/metadata-command.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import {
  auditAsOwner,
  type LinkContext,
  type LinkProblem,
  linkError,
  onTopic,
  ownerDenial,
  submitEach,
  topicErrors,
} from './link-context.ts'
import type { DescribedTopic, SourceTopic } from './source-topics.ts'

/** Returns why a link cannot create or write the local topic of a source topic, or null if it can. */
export function topicObstacle(
  context: LinkContext,
  link: Link,
  { name, topicId }: SourceTopic,
): string | null {
  const local = context.metadata.image.topics.get(name)
  const mirror = local && mirrorOf(local.configs)
  if (mirror === null)
    return 'it already exists in this cluster: delete or exclude it, use a prefix, or attach it for a failback'
  if (mirror !== undefined && mirror.link !== link.name)
    return `it is already a mirror of link ${mirror.link}`
  if (mirror !== undefined && mirror.topicId !== topicId)
    return 'the source has deleted the topic and created it again: delete the mirror, or fail it over'
  return ownerDenial(context, link, onTopic(name, 'create', 'write'))
}

export function creationOf({ name, partitionCount, configs, mirror }: DescribedTopic): TopicCreation {
  return {
    ...defaultTopicCreation(name),
    partitionCount,
    configs: [...configs].filter(([, value]) => value !== null),
    mirror,
  }
}

/**
 * Creates the missing mirror topics, and gives the others the source's partition count and configs. Topics in
 * `unverified` stay unchanged, because their records may differ from the source's.
 */
export async function syncTopics(
  context: LinkContext,
  link: Link,
  topics: readonly DescribedTopic[],
  unverified: ReadonlySet<string>,
): Promise<LinkProblem[]> {
  const problems: LinkProblem[] = []
  const plans = new Map<Operation, DescribedTopic[]>()
  const plan = (operation: Operation, topic: DescribedTopic): void => {
    const denial = ownerDenial(context, link, onTopic(topic.name, operation))
    if (denial === null) getOrCreate(plans, operation, () => []).push(topic)
    else problems.push(linkError('topic', topic.name, denial))
  }
  for (const topic of topics) {
    const local = context.metadata.image.topics.get(topic.name)
    if (local === undefined) plan('create', topic)
    else if (!unverified.has(topic.name) && mirrorOf(local.configs)?.phase === 'mirroring') {
      if (local.partitions.length < topic.partitionCount) plan('alter', topic)
      const isChanged = [...topic.configs].some(
        ([name, value]) => (local.configs.get(name) ?? null) !== value,
      )
      if (isChanged || mirrorOf(local.configs)!.upstream !== topic.mirror.upstream)
        plan('alter-configs', topic)
    }
  }
  const alterationOf = ({ name, configs, mirror }: DescribedTopic): ConfigAlteration => ({
    resource: 'topic',
    name,
    replace: false,
    changes: Array.from(configs, ([name, value]) => ({
      name,
      value,
      operation: value === null ? 'delete' : 'set',
    })),
    mirror: {
      from: { ...mirror, upstream: context.metadata.image.topics.get(name)?.configs.get('mirror.upstream') },
      to: mirror,
    },
  })
  const run = async (
    operation: Operation,
    api: string,
    commandOf: Parameters<typeof submitEach<DescribedTopic>>[2],
  ) => {
    const planned = plans.get(operation) ?? []
    const errors = await submitEach(context, planned, commandOf)
    auditAsOwner(
      context,
      link,
      api,
      planned.filter((_, index) => errors[index] === null).map(({ name }) => name),
    )
    problems.push(...topicErrors(planned, errors))
  }
  const validateOnly = false
  await run('create', 'CreateTopics', (chunk) => ({
    kind: 'create-topics',
    topics: chunk.map(creationOf),
    validateOnly,
    internal: false,
  }))
  await run('alter', 'CreatePartitions', (chunk) => ({
    kind: 'create-partitions',
    topics: chunk.map(({ name, partitionCount }) => ({
      name,
      count: partitionCount,
      assignment: null,
      link: link.name,
    })),
    validateOnly,
  }))
  await run('alter-configs', 'IncrementalAlterConfigs', (chunk) => ({
    kind: 'alter-configs',
    alterations: chunk.map(alterationOf),
    validateOnly,
  }))
  return problems
}
