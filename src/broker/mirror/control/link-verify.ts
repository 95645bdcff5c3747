import { chunksOf, sumBy } from '../../../base/collections.ts'
import { uuidToString } from '../../../base/uuid.ts'
import {
  type CommittedOffset,
  fetchCommittedOffsets,
} from '../../../kafka-client/consume/committed-offsets.ts'
import { partitionKey, type TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { Link, MirrorPartitionStatus, PartitionComparison } from '../../../model/broker/link.ts'
import { selectsTopic } from '../../metadata/link-selection.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import type { ComparisonRequest } from '../mirror-dependencies.ts'
import { listAllSourceGroups, memberProblems, readGroupOffsets } from './group-sync.ts'
import {
  asOwner,
  isStoppedForGood,
  type LinkContext,
  mapInChunks,
  partitionStatusOf,
} from './link-context.ts'
import { errorProblem, isError, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'
import type { LinkSync } from './link-sync.ts'
import { listSourceTopics } from './source-topics.ts'

const GROUPS_PER_READ_MAX = 25

const keyOf = ({ topic, partition }: TopicPartition) => partitionKey(topic, partition)

/** A step of `link verify`. `topics` has local names, and null selects the whole link. */
export type VerifyRequest = Pick<ComparisonRequest, 'ageMsMax' | 'bytesPerSecondMax'> & {
  readonly topics: readonly string[] | null
}

/** Until `isComplete`, the errors are obstacles that can pass. After that, the topics are equal if there is none. */
interface Verification {
  readonly isComplete: boolean
  readonly partitionCount: number
  /** The offsets that the leaders have yet to read. It can grow, because a compacted log can need several passes. */
  readonly leftCount: number
  readonly groupCount: number
  readonly problems: readonly LinkProblem[]
}

/** Returns the topics that a link mirrors or has promoted. @throws LinkError if one of `names` is not among them */
export function linkedTopicsOf(
  { metadata }: LinkContext,
  link: Link,
  names: readonly string[] | null,
): TopicImage[] {
  const topics = [...metadata.image.topics.values()].filter(({ name, configs }) => {
    const sourceName = name.slice(link.prefix.length)
    const isPromoted =
      name.startsWith(link.prefix) &&
      (link.promotedTopics?.includes(sourceName) || (link.isPromoted && selectsTopic(link, sourceName)))
    return (
      (names?.includes(name) ?? true) && (mirrorOf(configs)?.link ?? (isPromoted && link.name)) === link.name
    )
  })
  const missing = names?.find((name) => !topics.some((topic) => topic.name === name))
  if (missing === undefined) return topics
  throw new LinkError('not-found', `link ${link.name} has neither mirrored nor promoted topic ${missing}`)
}

/** Has the leaders compare these topics with the source, unless they have done so. Resolves to their progress. */
export async function compareTopics(
  { mirrors }: LinkContext,
  link: Link,
  topics: readonly TopicImage[],
  wanted: Omit<ComparisonRequest, 'link' | 'topicIds'>,
): Promise<PartitionComparison[]> {
  return (await mirrors.load()).compare({ ...wanted, link: link.name, topicIds: topics.map(({ id }) => id) })
}

/** Returns an error unless a partition is being mirrored, and the copy has given no reason for doubt. */
export function statusProblems({
  topic,
  partition,
  state,
  error,
  doubt,
}: MirrorPartitionStatus): LinkProblem[] {
  if (state !== 'mirroring')
    return [
      errorProblem('topic', topic, `partition ${partition} is ${state}${error === null ? '' : `: ${error}`}`),
    ]
  return doubt === null
    ? []
    : [errorProblem('topic', topic, `partition ${partition} may differ from the source: ${doubt}`)]
}

/** Returns an error unless a comparison has found the logs equal, and then its warning, if any. */
export function comparisonProblems(comparison: PartitionComparison): LinkProblem[] {
  const { topic, partition, state, leftCount, message } = comparison
  if (state === 'equal')
    return message === null ? [] : [warningProblem('topic', topic, `partition ${partition}: ${message}`)]
  const reason = {
    running: `is being compared with the source, which 'millrace link verify' can do in advance: ${message ?? `${leftCount} offsets are left`}`,
    different: `differs from the source: ${message}`,
    failed: `could not be compared with the source: ${message}`,
  }[state]
  return [errorProblem('topic', topic, `partition ${partition} ${reason}`)]
}

/** Returns a warning for each partition in which a comparison skips accepted gaps. */
export function acceptedGapWarnings(link: Link, topics: readonly TopicImage[]): LinkProblem[] {
  const names = new Map(topics.map(({ id, name }) => [uuidToString(id), name]))
  return (link.acceptedGaps ?? []).flatMap(({ topicId, partition, ranges }) => {
    const message = `partition ${partition} can differ from the source in the accepted gaps from offset ${ranges[0]?.[0]} to ${(ranges.at(-1)?.[1] ?? 0) - 1}`
    return names.has(topicId) ? warningProblem('topic', names.get(topicId)!, message) : []
  })
}

/**
 * Advances `link verify`. While the leaders compare the records, it only reports their progress. It then runs a round,
 * compares the group offsets, and checks that the source has no further topic or partition.
 * @throws LinkError, or ClientError if the source cannot be read
 */
export async function verifyLink(
  context: LinkContext,
  link: Link,
  sync: LinkSync,
  { topics: names, ageMsMax, bytesPerSecondMax }: VerifyRequest,
): Promise<Verification> {
  const isChosen = (name: string) => names?.includes(name) ?? true
  const linked = linkedTopicsOf(context, link, names)
  const startMs = context.environment.monotonicMs()
  const unlisted: LinkProblem[] = []
  const selection = { ...link, promotedTopics: [] }
  const known = linked.map(({ name }) => name.slice(link.prefix.length))
  const listed = await sync.rounds.run(() =>
    sync.read(link, (source) => listSourceTopics(context, selection, source, unlisted, known)),
  )
  // A promoted cluster can have topics and partitions of its own.
  const counts = new Map(listed.map(({ name, partitionCount }) => [name, partitionCount]))
  const topics = linked.filter(({ name }) => counts.has(name))
  let compared: readonly PartitionComparison[] = []
  const inspect = async () => {
    const elapsedMs = Math.ceil(context.environment.monotonicMs() - startMs)
    const wanted = { ageMsMax: ageMsMax + elapsedMs, isToEnd: false, bytesPerSecondMax }
    compared = await compareTopics(context, link, topics, wanted)
    const partitions = compared.filter(({ topic, partition }) => partition < counts.get(topic)!)
    return summarize(partitions, await partitionStatusOf(context, topics))
  }
  const first = await inspect()
  if (!first.isComplete) return { ...first, groupCount: 0 }
  const groups = await sync.rounds.run(() => verifyGroups(context, link, sync, topics, compared))
  // The round can have copied a config or an erasure request, after which a partition is compared again.
  const { problems, ...last } = await inspect()
  const localCounts = new Map(topics.map(({ name, partitions }) => [name, partitions.length]))
  const uncovered = listed.flatMap(({ name, partitionCount }) => {
    const count = localCounts.get(name) ?? 0
    const message = `this cluster has only ${count} of its ${partitionCount} partitions, because the link has skipped them or the source has created them since; --topics selects the other topics`
    return count < partitionCount ? errorProblem('topic', name, message) : []
  })
  // `unlisted` has the mirrors. The patterns also match the topics that were created here after the switch.
  const localOnly = linked.filter(({ name, configs }) => !counts.has(name) && mirrorOf(configs) === null)
  const mirrored = await (await context.mirrors.load()).everMirrored(localOnly)
  for (const { name } of localOnly)
    if (names !== null || mirrored.has(name))
      unlisted.push(errorProblem('topic', name, 'it was not compared, because the source does not list it'))
  const all = [
    ...problems,
    ...groups.problems,
    ...unlisted,
    ...uncovered,
    ...acceptedGapWarnings(link, topics),
  ]
  if (topics.length === 0) all.push(errorProblem('link', link.name, 'it has no topic to compare'))
  const chosen = all.filter(({ type, name }) => type !== 'topic' || isChosen(name))
  const distinct = new Map(chosen.map((problem) => [JSON.stringify(problem), problem]))
  return { ...last, groupCount: groups.count, problems: last.isComplete ? [...distinct.values()] : problems }
}

/** Joins each comparison with the status of its mirror partition. A promoted partition has no status. */
function summarize(comparisons: readonly PartitionComparison[], statuses: readonly MirrorPartitionStatus[]) {
  const byKey = new Map(statuses.map((status) => [keyOf(status), status]))
  const problems: LinkProblem[] = []
  let isPending = false
  for (const comparison of comparisons) {
    const status = byKey.get(keyOf(comparison))
    const isRunning = comparison.state === 'running'
    // A doubt that names no gap passes with the next response of the source.
    const isSettling = status !== undefined && statusProblems(status).length > 0 && status.gaps === null
    if (status !== undefined && (status.state !== 'mirroring' || !isRunning))
      problems.push(...statusProblems(status))
    if (status !== undefined && isStoppedForGood(status)) continue
    isPending ||= isRunning || isSettling
    if (!isRunning || comparison.message !== null) problems.push(...comparisonProblems(comparison))
  }
  return {
    isComplete: !isPending || comparisons.some(({ state }) => state === 'failed'),
    partitionCount: comparisons.length,
    leftCount: sumBy(comparisons, ({ leftCount }) => leftCount),
    problems,
  }
}

/**
 * Compares the group offsets of both clusters. The source's consumers can be running, so it reads the source before and
 * after a round, and compares the offsets that have not moved. Call it from a task of `LinkSync.rounds`.
 */
async function verifyGroups(
  context: LinkContext,
  link: Link,
  sync: LinkSync,
  topics: readonly TopicImage[],
  compared: readonly PartitionComparison[],
) {
  const problems: LinkProblem[] = []
  const names = new Set(topics.map(({ name }) => name))
  const listed = await sync.read(link, (source) => listAllSourceGroups(link, source, problems))
  const readSource = async () => {
    const offsets = new Map<string, readonly CommittedOffset[]>()
    for (const chunk of chunksOf(
      listed.filter(({ type }) => type !== 'share'),
      GROUPS_PER_READ_MAX,
    )) {
      const results = await sync.read(link, (source) =>
        mapInChunks(chunk, (group) => readGroupOffsets(link, source, group, names, false)),
      )
      for (const result of results)
        if ('severity' in result) problems.push(result)
        else offsets.set(result.groupId, result.offsets)
    }
    return offsets
  }
  const statuses = await partitionStatusOf(context, topics)
  const before = await readSource()
  if (statuses.length > 0) problems.push(...(await sync.run(link, 'check', names)))
  const groups = [...(await readSource())].filter(([, offsets]) => offsets.length > 0)
  const mirrorEnds = new Map(statuses.map((status) => [keyOf(status), status.endOffset ?? 0]))
  const comparedEnds = new Map(compared.map((comparison) => [keyOf(comparison), comparison.endOffset]))
  const promoted = new Set(topics.filter(({ configs }) => mirrorOf(configs) === null).map(({ name }) => name))
  if (promoted.size > 0) problems.push(...(await memberProblems(link, sync, listed, promoted)))
  const differences = await asOwner(context, link, (local) =>
    mapInChunks(groups, async ([groupId, offsets]) => {
      const ours = await fetchCommittedOffsets(local, groupId, null, false)
      return compareOffsets(groupId, [before.get(groupId) ?? [], offsets], ours, mirrorEnds, comparedEnds)
    }),
  )
  return { count: groups.length, problems: [...problems, ...differences.flat()] }
}

/**
 * Returns the worst offset of a group that differs. `mirrorEnds` has no entry for a promoted partition, whose entry in
 * `comparedEnds` is the offset of the switch.
 */
function compareOffsets(
  groupId: string,
  [before, after]: readonly [readonly CommittedOffset[], readonly CommittedOffset[]],
  local: readonly CommittedOffset[],
  mirrorEnds: ReadonlyMap<string, number>,
  comparedEnds: ReadonlyMap<string, number>,
): LinkProblem[] {
  const earlier = new Map(before.map((entry) => [keyOf(entry), entry.offset]))
  const ours = new Map(local.map((entry) => [keyOf(entry), entry]))
  const problems = after.flatMap((entry) => {
    const copy = ours.get(keyOf(entry))
    const end = mirrorEnds.get(keyOf(entry))
    const hasMoved = earlier.get(keyOf(entry)) !== entry.offset
    if (hasMoved && end === undefined)
      return errorProblem('group', groupId, `it still commits offsets in ${entry.topic} at the source`)
    if (hasMoved || copy?.offset === entry.offset) return []
    const message = `its offset in ${entry.topic} [${entry.partition}] is ${copy?.offset ?? 'missing'}, and ${entry.offset} at the source`
    // A round limits each copy to the end of the mirror.
    if (end !== undefined) return entry.offset <= end ? errorProblem('group', groupId, message) : []
    // After a promotion, each cluster's consumers commit their own offsets.
    if (copy !== undefined && !copy.isCopied) return []
    const isRepeated = Math.min(entry.offset, comparedEnds.get(keyOf(entry)) ?? 0) > (copy?.offset ?? -1)
    return (isRepeated ? errorProblem : warningProblem)('group', groupId, message)
  })
  return (problems.some(isError) ? problems.filter(isError) : problems).slice(0, 1)
}
