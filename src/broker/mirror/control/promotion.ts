import { sleep } from '../../../base/timing.ts'
import { offsetsAt, READ_COMMITTED, READ_UNREPLICATED } from '../../../kafka-client/consume/offset-lookup.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { TERMS_SKIPPED } from '../../../raft/model/unsafe-recovery-term-gap.ts'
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
import { acceptedGapWarnings, compareTopics, comparisonProblems, statusProblems } from './link-verify.ts'

/** A promotion copies this lag while it waits. Equal ends with a higher one can come from a deposed leader of the source. */
const LAG_MS_MAX = 10_000
/** A promotion reads the records again if their comparison began longer ago. */
const COMPARISON_AGE_MS_MAX = 24 * 3_600_000

/**
 * Makes one attempt to prepare a planned promotion: verifies that the source has been idle for `quietMs`, copies the
 * groups and configs once more, and has the leaders compare the records that no recent comparison covers. It succeeded
 * if no problem is an error.
 * @param names the local topics to promote, or null for all that the link selects
 * @param quietMs null for a dry run, which ignores everything that ends when the source's clients stop. Unless it is 0,
 * the attempt also fails while a slower client may only be pausing.
 * @throws LinkError if no later attempt can succeed either
 */
export async function preparePromotion(
  context: LinkContext,
  link: Link,
  sync: LinkSync,
  names: readonly string[] | null,
  quietMs: number | null,
): Promise<readonly LinkProblem[]> {
  const currentTopics = () =>
    mirrorTopicsOf(context, link.name).filter(
      ({ name, mirror }) => mirror.phase === 'mirroring' && (names?.includes(name) ?? true),
    )
  const topics = currentTopics()
  const partitions = topics.flatMap(({ mirror, partitions }) =>
    partitions.map(({ index }) => ({ topic: mirror.topic, partition: index })),
  )
  const readEnds = (isolation: 0 | typeof READ_COMMITTED | typeof READ_UNREPLICATED) =>
    sync.read(link, (source) => offsetsAt(source, partitions, { kind: 'latest' }, isolation))
  // A round can bring the erasure request that explains a difference, and the partition then continues.
  if ((await partitionStatusOf(context, topics)).some(({ gaps, state }) => gaps && state === 'overtaken'))
    await sync.run(link, 'check')
  const first = await partitionStatusOf(context, topics)
  const permanent = first.filter(isStoppedForGood)
  if (permanent.length > 0)
    throw new LinkError(
      'conflict',
      `cannot promote link ${link.name}: ${formatProblems(permanent.flatMap(statusProblems))}`,
    )
  if (first.some(({ state }) => state !== 'mirroring')) return first.flatMap(statusProblems)
  const ends = await readEnds(0)
  const wanted = { ageMsMax: COMPARISON_AGE_MS_MAX, isToEnd: quietMs !== null, bytesPerSecondMax: null }
  await Promise.all([compareTopics(context, link, topics, wanted), sleep(context.environment, quietMs ?? 0)])
  // The round limits the groups' offsets to the local ends, so those must be final before it.
  const statuses = await partitionStatusOf(context, topics)
  const promoted = new Set(topics.map(({ name }) => name))
  const copied = await sync.run(link, quietMs === null ? 'check' : 'final', promoted)
  // This precedes the last reading of the ends, because it can take seconds.
  const pausing = quietMs ? await sync.activity.producerProblems(link, sync, partitions, ends) : []
  if (quietMs) pausing.push(...sync.activity.consumerProblems(promoted, quietMs))
  // The round can have changed a config, after which a partition is compared again.
  const comparisons = await compareTopics(context, link, topics, wanted)
  const stableEnds = await readEnds(READ_COMMITTED)
  // A follower that has just failed holds back the high watermark, but not the writes with acks=1.
  const lastEnds = await readEnds(READ_UNREPLICATED)
  const waiting = statuses.flatMap(({ topic, partition, endOffset, lagMs }) => {
    const key = partitionKey(topic.slice(link.prefix.length), partition)
    const reason =
      (quietMs !== null &&
        tailObstacle(partition, endOffset, ends.get(key)!, stableEnds.get(key)!, lastEnds.get(key)!)) ||
      ((lagMs ?? Number.POSITIVE_INFINITY) > LAG_MS_MAX &&
        `partition ${partition} has not caught up with the source, or no other broker there confirms its leader`)
    return reason ? errorProblem('topic', topic, reason) : []
  })
  // A record can have arrived after a comparison, and before the quiet period.
  for (const comparison of comparisons) {
    const { topic, partition, state, endOffset } = comparison
    const leftCount = lastEnds.get(partitionKey(topic.slice(link.prefix.length), partition))! - endOffset
    const isShort = state === 'equal' && quietMs !== null && leftCount > 0
    waiting.push(...comparisonProblems(isShort ? { ...comparison, state: 'running', leftCount } : comparison))
  }
  waiting.push(...(await partitionStatusOf(context, topics)).flatMap(statusProblems))
  if (layoutOf(currentTopics()) !== layoutOf(topics))
    waiting.push(errorProblem('link', link.name, 'new topics or partitions are still being copied'))
  return [
    ...copied.filter(({ type, name }) => type !== 'topic' || (names?.includes(name) ?? true)),
    ...waiting,
    ...pausing,
    ...currentTopics().flatMap((topic) => delayTopicProblems(link, topic, statuses)),
    ...acceptedGapWarnings(link, topics),
  ]
}

function layoutOf(topics: readonly MirrorTopic[]): string {
  return topics.map(({ id, partitions }) => `${id} ${partitions.length}`).join()
}

function delayTopicProblems(
  link: Link,
  { name, configs }: MirrorTopic,
  statuses: readonly MirrorPartitionStatus[],
): LinkProblem[] {
  if (!configs.get('delayed.target') || !statuses.some(({ topic, endOffset }) => topic === name && endOffset))
    return []
  const message = `only the source can deliver the pending records of this delay topic: wait until 'millrace delayed count' shows 0 there, and then run 'millrace link failover ${link.name} --topics ${name}'`
  return [errorProblem('topic', name, message)]
}

/** Returns why a partition may lack the source's last records, given the source's ends before and after the quiet period. */
function tailObstacle(
  partition: number,
  localEnd: number | null,
  firstEnd: number,
  stableEnd: number,
  lastEnd: number,
): string | null {
  if (lastEnd !== firstEnd)
    return `producers are still writing to partition ${partition} at the source: stop them`
  if (stableEnd !== lastEnd) return `partition ${partition} has an open transaction at the source`
  return localEnd === lastEnd
    ? null
    : `partition ${partition} ends at offset ${localEnd}, and at ${lastEnd} at the source`
}

/** Returns an error if a partition's log was replaced, and is not known to have caught up with the source since. */
function reusedOffsetProblems(
  { metadata }: LinkContext,
  { topic, partition, endOffset, lagMs }: MirrorPartitionStatus,
): LinkProblem[] {
  const leaderEpoch = metadata.image.topics.get(topic)?.partitions[partition]?.leaderEpoch ?? 0
  if (leaderEpoch < TERMS_SKIPPED || lagMs !== null) return []
  const end = endOffset === null ? 'its end' : `offset ${endOffset}`
  const message = `partition ${partition} was copied again or restored, and may be shorter than before. Webhooks and groups beyond ${end} would skip new records: before you start the producers, delete all webhooks of the topic, then add them again, and run 'millrace group reset-offsets'`
  return [errorProblem('topic', topic, message)]
}

/** Prepares a failover of these topics, and resolves to warnings about everything that it makes writable without a check. */
export async function prepareFailover(
  context: LinkContext,
  link: Link,
  sync: LinkSync,
  names: readonly string[] | null,
): Promise<LinkProblem[]> {
  const isChosen = (name: string) => names?.includes(name) ?? true
  const topics = mirrorTopicsOf(context, link.name).filter(
    ({ name, mirror }) => mirror.phase === 'mirroring' && isChosen(name),
  )
  if (topics.length === 0) return []
  const known = sync.knownProblems
  const statuses = await partitionStatusOf(context, topics)
  const partitions = statuses
    // That the source is unreachable is the reason for a failover. The lag covers it.
    .flatMap((status) =>
      statusProblems(isStoppedForGood(status) ? status : { ...status, state: 'mirroring' }),
    )
    // The advice to repair the partition no longer applies.
    .map((problem) => ({ ...problem, message: problem.message.split('; ')[0]! }))
  const { syncedMs } = sync
  const age =
    syncedMs === null
      ? 'is unknown'
      : `is ${Math.ceil((context.environment.monotonicMs() - syncedMs) / 1000)} s`
  return [
    errorProblem(
      'link',
      link.name,
      `the records were not compared, which 'millrace link verify' can do when the source is back; topics, configs${link.copiesAcls ? ', ACLs' : ''} and group offsets were not checked; the age of their last complete copy ${age}`,
    ),
    ...statuses.flatMap((status) => reusedOffsetProblems(context, status)),
    ...partitions,
    ...acceptedGapWarnings(link, topics),
    ...known.filter(({ type, name }) => type === 'group' || (type === 'topic' && isChosen(name))),
  ].map((problem) => ({ ...problem, severity: 'warning' }))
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
