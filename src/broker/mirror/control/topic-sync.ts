import { getOrCreate } from '../../../base/collections.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { callerOf } from '../../auth/owner-authorizer.ts'
import { erasedMirrorMessage, isErasedMirror } from '../../metadata/erased-mirrors.ts'
import { selectsLocalName } from '../../metadata/link-selection.ts'
import {
  type ConfigAlteration,
  defaultTopicCreation,
  type MetadataCommand,
} from '../../metadata/metadata-command.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { enabledSourceOptions } from '../../options/service-topic-configs.ts'
import { auditAsOwner, type LinkContext, onTopic, ownerDenial, submitEach } from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, topicErrors } from './link-problem.ts'
import type { DescribedTopic, SourceTopic } from './source-topics.ts'

/** Returns why a link cannot create or write the local topic of a source topic, or null if it can. */
export function topicObstacle(
  context: LinkContext,
  link: Link,
  { name, topicId }: SourceTopic,
): string | null {
  // The other reasons, and a denial of `create`, would reveal whether the topic exists.
  const denial = ownerDenial(context, link, onTopic(name, 'write'))
  if (denial !== null) return denial
  const local = context.metadata.image.topics.get(name)
  const mirror = local && mirrorOf(local.configs)
  if (mirror === null)
    return 'it already exists in this cluster: exclude it, use a prefix, or attach it for a failback'
  if (mirror !== undefined && mirror.link !== link.name)
    return `it is already a mirror of link ${mirror.link}`
  if (mirror !== undefined && mirror.topicId !== topicId)
    return 'the source has deleted the topic and created it again, so the mirror has the only copy of the old records: fail it over, or export them and delete it'
  // A round can have listed it while it was still a mirror.
  if (local === undefined && !selectsLocalName(link, name))
    return 'it was deleted, and the link does not select it'
  if (local === undefined && isErasedMirror(context.metadata.image, name))
    return erasedMirrorMessage(link.name, name)
  return ownerDenial(context, link, onTopic(name, 'create'))
}

export const NO_PARTITIONS_LEFT = 'would exceed 90% of max.broker.partitions, which is the limit for links'

/** Returns how many partitions links may add. The rest is kept for local users, whatever a source reports. */
export function partitionsLeftOf({ options, metadata }: LinkContext): number {
  return Math.max(0, Math.floor(options.get('max.broker.partitions') * 0.9) - metadata.image.partitionCount)
}

/** Returns the copied configs that differ from those of the local topic, which may not exist yet. */
function configChangesOf({ metadata }: LinkContext, { name, configs }: DescribedTopic) {
  const local = metadata.image.topics.get(name)?.configs
  return [...configs].filter(([name, value]) => (local?.get(name) ?? null) !== value)
}

/** Returns the permissions that a user needs to set the changed configs that start a built-in service. */
export function servicePermissionsOf(context: LinkContext, topic: DescribedTopic): Permission[] {
  const values = new Map(configChangesOf(context, topic).map(([name, value]) => [name, value ?? '']))
  return enabledSourceOptions(values).flatMap((option) =>
    option.permissions(topic.name, values.get(option.name)),
  )
}

/** Makes the link's owner the owner of a topic's service configs, as if that user had set them. */
function serviceOwnerOf(context: LinkContext, { owner }: Link, topic: DescribedTopic): string | undefined {
  return JSON.stringify(context.owners.ownerOf(callerOf(owner), servicePermissionsOf(context, topic)))
}

/** Returns the command that creates the mirrors of source topics. */
export function creationOf(
  context: LinkContext,
  link: Link,
  topics: readonly DescribedTopic[],
  validateOnly: boolean,
): MetadataCommand {
  const creations = topics.map((topic) => ({
    ...defaultTopicCreation(topic.name),
    partitionCount: topic.partitionCount,
    configs: configChangesOf(context, topic),
    owner: serviceOwnerOf(context, link, topic),
    mirror: topic.mirror,
  }))
  return { kind: 'create-topics', topics: creations, validateOnly, internal: false }
}

function alterationOf(context: LinkContext, link: Link, topic: DescribedTopic): ConfigAlteration {
  const { name, mirror } = topic
  return {
    resource: 'topic',
    name,
    replace: false,
    changes: configChangesOf(context, topic).map(([name, value]) => ({
      name,
      value,
      operation: value === null ? 'delete' : 'set',
    })),
    owner: serviceOwnerOf(context, link, topic),
    mirror: { from: mirror, to: mirror },
  }
}

/** Returns the topics to change, by the operation that they need. Adds those that must not change to `problems`. */
function planTopics(
  context: LinkContext,
  link: Link,
  topics: readonly DescribedTopic[],
  unmatched: ReadonlySet<string>,
  problems: LinkProblem[],
): Map<Operation, DescribedTopic[]> {
  const plans = new Map<Operation, DescribedTopic[]>()
  let partitionsLeft = partitionsLeftOf(context)
  const plan = (operation: Operation, topic: DescribedTopic): void => {
    const denial = ownerDenial(context, link, [
      ...onTopic(topic.name, operation),
      ...(operation === 'alter' ? [] : servicePermissionsOf(context, topic)),
    ])
    const localCount = context.metadata.image.topics.get(topic.name)?.partitions.length ?? 0
    const addedCount = operation === 'alter-configs' ? 0 : topic.partitionCount - localCount
    const error = denial ?? (addedCount > partitionsLeft ? `its partitions ${NO_PARTITIONS_LEFT}` : null)
    if (error !== null) return void problems.push(errorProblem('topic', topic.name, error))
    partitionsLeft -= addedCount
    getOrCreate(plans, operation, () => []).push(topic)
  }
  for (const topic of topics) {
    const local = context.metadata.image.topics.get(topic.name)
    if (local === undefined) plan('create', topic)
    else if (!unmatched.has(topic.name) && mirrorOf(local.configs)?.phase === 'mirroring') {
      if (local.partitions.length < topic.partitionCount) plan('alter', topic)
      if (configChangesOf(context, topic).length > 0) plan('alter-configs', topic)
    }
  }
  return plans
}

/**
 * Creates the missing mirror topics, and gives the others the source's partition count and configs. Topics in
 * `unmatched` stay unchanged, because their records may differ from the source's.
 */
export async function syncTopics(
  context: LinkContext,
  link: Link,
  topics: readonly DescribedTopic[],
  unmatched: ReadonlySet<string>,
): Promise<LinkProblem[]> {
  const problems: LinkProblem[] = []
  const plans = planTopics(context, link, topics, unmatched, problems)
  const run = async (
    operation: Operation,
    api: string,
    commandOf: (chunk: readonly DescribedTopic[]) => MetadataCommand,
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
  await run('create', 'CreateTopics', (chunk) => creationOf(context, link, chunk, validateOnly))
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
  const alterations = (plans.get('alter-configs') ?? []).map((topic) => alterationOf(context, link, topic))
  // An attached topic can have local records that a service must still process after its config is removed.
  if (!(await context.services.removalGuard.prepare(alterations)))
    throw new LinkError('unavailable', 'a built-in service is unavailable')
  await run('alter-configs', 'IncrementalAlterConfigs', (chunk) => ({
    kind: 'alter-configs',
    alterations: chunk.map((topic) => alterationOf(context, link, topic)),
    validateOnly,
  }))
  return problems
}
