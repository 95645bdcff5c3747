import { sleep } from '../../../base/timing.ts'
import { offsetsAt, READ_COMMITTED } from '../../../kafka-client/consume/offset-lookup.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { startDeferredErasures } from './erasure-sync.ts'
import {
  changeMirrors,
  isStoppedForGood,
  type LinkContext,
  type MirrorTopic,
  mirrorTopicsOf,
  partitionStatusOf,
} from './link-context.ts'
import { errorProblem, formatProblems, LinkError, type LinkProblem } from './link-problem.ts'
import type { LinkSync } from './link-sync.ts'

/**
 * Makes one attempt to prepare a planned promotion: verifies that the source has been idle for `quietMs` and is
 * completely mirrored, and copies the groups and configs once more. It succeeded if no problem is an error.
 * @param names the local topics to promote, or null for all that the link selects
 * @throws LinkError if no later attempt can succeed either
 */
export async function preparePromotion(
  context: LinkContext,
  link: Link,
  sync: LinkSync,
  names: readonly string[] | null,
  quietMs: number,
): Promise<readonly LinkProblem[]> {
  const currentTopics = () =>
    mirrorTopicsOf(context, link.name).filter(
      ({ name, mirror }) => mirror.phase === 'mirroring' && (names?.includes(name) ?? true),
    )
  const topics = currentTopics()
  const partitions = topics.flatMap(({ mirror, partitions }) =>
    partitions.map(({ index }) => ({ topic: mirror.topic, partition: index })),
  )
  const readEnds = (isolation: 0 | 1) =>
    sync.read(link, (source) => offsetsAt(source, partitions, { kind: 'latest' }, isolation))
  const stopped = (await partitionStatusOf(context, topics)).filter(({ state }) => state !== 'mirroring')
  const permanent = stopped.filter(isStoppedForGood)
  if (permanent.length > 0)
    throw new LinkError(
      'conflict',
      `cannot promote link ${link.name}: ${formatProblems(permanent.map(stoppedProblem))}. Delete the mirror to copy it again, or run 'millrace link failover' to keep what it has`,
    )
  if (stopped.length > 0) return stopped.map(stoppedProblem)
  const ends = await readEnds(0)
  await sleep(context.environment, quietMs)
  const statuses = await partitionStatusOf(context, topics)
  const copied = await sync.run(link, new Set(topics.map(({ name }) => name)))
  const stableEnds = await readEnds(READ_COMMITTED)
  const lastEnds = await readEnds(0)
  const waiting = statuses.flatMap(({ topic, partition, endOffset }) => {
    const key = partitionKey(topic.slice(link.prefix.length), partition)
    const end = lastEnds.get(key)!
    if (end !== ends.get(key))
      return errorProblem(
        'topic',
        topic,
        `producers are still writing to partition ${partition} at the source: stop them`,
      )
    if (stableEnds.get(key) !== end)
      return errorProblem('topic', topic, `partition ${partition} has an open transaction at the source`)
    return endOffset === end
      ? []
      : errorProblem(
          'topic',
          topic,
          `partition ${partition} ends at offset ${endOffset}, and at ${end} at the source`,
        )
  })
  for (const { name, configs } of currentTopics())
    if (configs.get('delayed.target') && statuses.some(({ topic, endOffset }) => topic === name && endOffset))
      waiting.push(
        errorProblem(
          'topic',
          name,
          `only the source can deliver the pending records of this delay topic: wait until 'millrace delayed count' shows 0 there, and then run 'millrace link failover ${link.name} --topics ${name}'`,
        ),
      )
  const layoutOf = (list: readonly MirrorTopic[]) =>
    list.map(({ id, partitions }) => `${id} ${partitions.length}`).join()
  if (layoutOf(currentTopics()) !== layoutOf(topics))
    waiting.push(errorProblem('link', link.name, 'new topics or partitions are still being copied'))
  return [
    ...waiting,
    ...copied.filter(({ type, name }) => type !== 'topic' || (names?.includes(name) ?? true)),
  ]
}

function stoppedProblem({ topic, partition, state, error }: MirrorPartitionStatus): LinkProblem {
  return errorProblem(
    'topic',
    topic,
    `partition ${partition} is ${state}${error === null ? '' : `: ${error}`}`,
  )
}

/**
 * Advances the topics whose promotion the link has recorded: starts to seal them, and makes the sealed ones
 * writable. It also starts the copied erasure requests that are due. It needs no source and is idempotent, so a new controller completes an interrupted promotion.
 */
export async function advancePromotion(context: LinkContext, link: Link): Promise<void> {
  const started = promotingTopicsOf(context, link).filter(({ mirror }) => mirror.phase === 'mirroring')
  await changeMirrors(
    context,
    started.map(({ name, mirror }) => ({ name, from: mirror, to: { ...mirror, phase: 'sealing' } })),
  )
  const sealing = mirrorTopicsOf(context, link.name).filter(({ mirror }) => mirror.phase === 'sealing')
  const statuses = sealing.length === 0 ? [] : await partitionStatusOf(context, sealing)
  await startDeferredErasures(context, link, statuses)
  const unsealed = new Set(statuses.filter(({ state }) => state !== 'sealed').map(({ topic }) => topic))
  const sealed = sealing.filter(({ name }) => !unsealed.has(name))
  await changeMirrors(
    context,
    sealed.map(({ name, mirror }) => ({ name, from: mirror, to: null })),
  )
}

/** Returns the topics whose promotion has been decided, and that are not writable yet. */
export function promotingTopicsOf(context: LinkContext, link: Link): MirrorTopic[] {
  const promoted = new Set(link.promotedTopics)
  return mirrorTopicsOf(context, link.name).filter(
    ({ mirror }) => link.isPromoted || promoted.has(mirror.topic),
  )
}
