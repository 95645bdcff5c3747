import { isSameJson } from '../../../base/collections.ts'
import { uuidToString } from '../../../base/uuid.ts'
import { ClientError } from '../../../kafka-client/client-error.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { ERASED_MIRROR_PREFIX, erasedMirrorMessage, isErasedMirror } from '../../metadata/erased-mirrors.ts'
import { reservingLinkOf } from '../../metadata/link-selection.ts'
import { alterConfigsCommand } from '../../metadata/metadata-command.ts'
import { addRange } from '../fetch/accepted-gaps.ts'
import {
  isStoppedForGood,
  type LinkContext,
  type MirrorTopic,
  mirrorTopicsOf,
  partitionStatusOf,
  storeLink,
  submitEach,
} from './link-context.ts'
import { LinkError } from './link-problem.ts'
import type { LinkSync } from './link-sync.ts'
import { unreadableSource } from './source-session.ts'
import { listSourceTopics, type SourceTopic } from './source-topics.ts'

/** A request to repair mirror partitions. */
export interface Repair {
  readonly action: 'accept_gap' | 'copy_again'
  /** The local names, or null for all mirrors of the link. */
  readonly topics: readonly string[] | null
  /** Null selects the partitions that have stopped. To accept gaps, it selects all that have one. */
  readonly partitions: readonly number[] | null
  /** Confirms that the source has erased the keys of the requests that this cluster no longer keeps. */
  readonly isErasedAtSource: boolean
}

/** Repairs mirror partitions, and resolves to those that it has changed. Call it from a task of `LinkSync.rounds`. @throws LinkError */
export async function repairMirrors(context: LinkContext, link: Link, sync: LinkSync, repair: Repair) {
  let sourceTopics: readonly SourceTopic[] = []
  // A repair often follows an outage of the source, whose old connections fail only when they are used.
  sync.disconnect()
  try {
    // The status of a stopped partition does not show what has happened to its source since.
    if (repair.action === 'copy_again')
      sourceTopics = await sync.read(link, (source) => listSourceTopics(context, link, source, []))
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    throw new LinkError('conflict', `nothing was changed: ${unreadableSource(error)}`)
  }
  return sync
    .change(link, () => applyRepair(context, link, repair, sourceTopics))
    .finally(() => {
      sync.completeMs = null
    })
}

async function applyRepair(
  context: LinkContext,
  link: Link,
  repair: Repair,
  sourceTopics: readonly SourceTopic[],
): Promise<{ topic: string; partition: number }[]> {
  const { image } = context.metadata
  const mirrors = mirrorTopicsOf(context, link.name).filter(
    ({ name, mirror }) => mirror.phase === 'mirroring' && (repair.topics?.includes(name) ?? true),
  )
  for (const name of repair.topics ?? []) {
    const topic = mirrors.find((mirror) => mirror.name === name)
    // A deleted mirror needs only the confirmation.
    const isDeleted =
      repair.isErasedAtSource && !image.topics.has(name) && reservingLinkOf(image, name) === link.name
    if (topic === undefined && !isDeleted)
      throw new LinkError('not-found', `topic ${name} is not a mirror of link ${link.name}`)
    const missing = repair.partitions?.find((index) => index >= (topic?.partitions.length ?? 0))
    if (missing !== undefined) throw new LinkError('not-found', `topic ${name} has no partition ${missing}`)
  }
  const byName = new Map(mirrors.map((topic) => [topic.name, topic]))
  const statuses = (await partitionStatusOf(context, mirrors)).filter(
    (status) =>
      repair.partitions?.includes(status.partition) ??
      (repair.action === 'accept_gap' || isStoppedForGood(status)),
  )
  if (repair.action === 'accept_gap') {
    const withGaps = statuses.filter(({ gaps }) => gaps !== null)
    await storeGaps(context, link, withGaps, 'add')
    return withGaps.map(({ topic, partition }) => ({ topic, partition }))
  }
  if (repair.isErasedAtSource) await forgetErasures(context, repair.topics!)
  const erased = statuses.find(({ topic }) => isErasedMirror(image, topic))
  if (erased !== undefined)
    throw new LinkError(
      'conflict',
      `cannot copy topic ${erased.topic} again: ${erasedMirrorMessage(link.name, erased.topic)}`,
    )
  // The local records may be the only ones left.
  const unreachable = statuses.find((status) => status.state !== 'mirroring' && !isStoppedForGood(status))
  if (unreachable !== undefined)
    throw new LinkError(
      'conflict',
      `cannot copy ${unreachable.topic} [${unreachable.partition}] again while it is ${unreachable.state}: nothing was changed; see 'millrace link describe ${link.name}'. If the mirror itself is damaged, delete the topic, which the link then copies again`,
    )
  const sourceByName = new Map(sourceTopics.map((topic) => [topic.name, topic]))
  for (const { topic, partition } of statuses) {
    const source = sourceByName.get(topic)
    if (source?.topicId !== byName.get(topic)!.mirror.topicId || partition >= source.partitionCount)
      throw new LinkError(
        'conflict',
        `cannot copy ${topic} [${partition}] again, because the source does not have the mirrored topic any more: nothing was changed; choose other topics with --topics`,
      )
  }
  for (const { topic, partition, isMatched } of statuses)
    if (!isMatched) await requireNoWebhooks(context, byName.get(topic)!, partition)
  await storeGaps(context, link, statuses, 'remove')
  for (const { topic, partition } of statuses) await reset(context, byName.get(topic)!, partition)
  await context.metadata.waitForPropagation()
  return statuses.map(({ topic, partition }) => ({ topic, partition }))
}

/** Adds the gaps of some partitions to the accepted ones, or removes all of theirs. A change restarts the link's partitions. */
async function storeGaps(
  context: LinkContext,
  link: Link,
  statuses: readonly MirrorPartitionStatus[],
  action: 'add' | 'remove',
): Promise<void> {
  const { topics } = context.metadata.image
  const ids = new Set(Array.from(topics.values(), ({ id }) => uuidToString(id)))
  const stored = link.acceptedGaps ?? []
  const entries = new Map(stored.map((entry) => [partitionKey(entry.topicId, entry.partition), entry]))
  for (const { topic, partition, gaps } of statuses.filter(({ topic }) => topics.has(topic))) {
    const topicId = uuidToString(topics.get(topic)!.id)
    const key = partitionKey(topicId, partition)
    const ranges = [...(entries.get(key)?.ranges ?? [])]
    for (const gap of gaps ?? []) addRange(ranges, gap)
    if (action === 'add') entries.set(key, { topicId, partition, ranges })
    else entries.delete(key)
  }
  const acceptedGaps = [...entries.values()].filter(({ topicId }) => ids.has(topicId))
  if (!isSameJson(acceptedGaps, stored)) await storeLink(context, link.name, { ...link, acceptedGaps })
}

/** A webhook's position never decreases, and a diverged source has other records below it. */
async function requireNoWebhooks(
  { services }: LinkContext,
  { id, name }: MirrorTopic,
  partition: number,
): Promise<void> {
  const isRead = await services.hasWorkerPosition({ topicId: id, partition })
  if (isRead === null)
    throw new LinkError('unavailable', `cannot check whether webhooks read ${name} [${partition}]: try again`)
  if (isRead)
    throw new LinkError(
      'conflict',
      `cannot copy ${name} [${partition}] again, because its webhooks would skip the source's records at the offsets that they have passed: delete the webhooks and add them again after the repair, or delete the mirror topic to copy and deliver all its records again`,
    )
}

async function forgetErasures(context: LinkContext, topics: readonly string[]): Promise<void> {
  const entries = topics.map(
    (topic) =>
      ({ resource: 'cluster', name: ERASED_MIRROR_PREFIX + topic, replace: true, changes: [] }) as const,
  )
  const error = (await submitEach(context, entries, alterConfigsCommand)).find(Boolean)
  if (error) throw new LinkError('conflict', error)
}

async function reset(
  { metadata, logger }: LinkContext,
  { id, name }: MirrorTopic,
  partition: number,
): Promise<void> {
  const result = await metadata.submitLocal({ kind: 'reset-mirror', topicId: id, partition })
  if (result === null || 'rejected' in result)
    throw new LinkError('unavailable', 'the cluster metadata is temporarily read-only: try again')
  const { errorCode, message } = result.outcome as { errorCode: number; message: string | null }
  if (errorCode !== 0) throw new LinkError('conflict', `cannot copy ${name} [${partition}] again: ${message}`)
  logger.warn('discarded the records of a mirror partition, to copy them again', { topic: name, partition })
}
