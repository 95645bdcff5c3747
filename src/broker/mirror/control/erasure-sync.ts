import { createHash } from 'node:crypto'
import { assert } from '../../../base/assert.ts'
import { groupBy, isSameJson } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { uuidFromString, uuidToString } from '../../../base/uuid.ts'
import { isKafkaError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  bareErasure,
  type Erasure,
  isErasureId,
  isKeyErasure,
  type KeyErasure,
  LISTED_TOPICS_MAX,
  REPORT_STATES,
} from '../../../model/broker/erasure.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { ERROR_CODES, errorName } from '../../../protocol/error-codes.ts'
import type {
  DescribeLinkErasureResponse,
  ListLinkErasuresResponse,
} from '../../../protocol/generated/links.ts'
import {
  completedErasureIds,
  deferredErasuresOf,
  deletedTopicsOf,
  disksOf,
  erasureConfigs,
  isInvalidErasure,
  validErasuresOf,
} from '../../erasure/stored-erasure.ts'
import { DEFERRED } from '../../metadata/erasure-entry.ts'
import { ERASURE_ENTRY_PREFIX, erasuresToEvict, LINKS_OWNER } from '../../metadata/erasures.ts'
import { reservingLinkOf } from '../../metadata/link-selection.ts'
import { alterConfigsCommand } from '../../metadata/metadata-command.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { admitCopy, ErasurePlan, type ErasureStep, type Listing, ORIGIN_LENGTH } from './erasure-steps.ts'
import { requestFromMillrace } from './link-api.ts'
import {
  auditAsOwner,
  type LinkAccess,
  type LinkContext,
  mirrorTopicsOf,
  onTopic,
  ownerDenial,
  partitionStatusOf,
  submitEach,
} from './link-context.ts'
import { filledTopicsOf, linkHistoryOf } from './link-history.ts'
import { errorProblem, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'

const REQUESTS_MAX = 50_000
/** The requests that one round copies or reports. Later rounds do the rest. */
const STEPS_PER_ROUND_MAX = 50

const INVALID_AT_SOURCE =
  "the source has an invalid erasure request, which can cover any topic: see 'millrace cluster health' there"
const REPLACED =
  "a standby has replaced the source, and gets its new records and erasure requests: run 'millrace link failover', delete the link, and add one to the new cluster with --attach"
const UNLISTED =
  "the source's erasure requests do not reach this topic, or the archive of a deleted one with its name, so the link reports none as done: run 'millrace erase' in this cluster too"
const UNCOVERED =
  "an erasure request of the source is for an earlier topic with this name, and cannot cover the records that were attached, so the link does not report it as done: run 'millrace erase' in this cluster too"

/** A local topic to which the source's requests for its name apply. */
interface Target {
  /** In Kafka's text form. */
  readonly id: string
  readonly name: string
  /** The ID of the mirrored topic at the source. Null for a deleted topic, whose records remain only in the archive. */
  readonly sourceTopicId: string | null
}

/**
 * Makes each erasure request of a Millrace source a request of this cluster, and reports its completion. As a local request
 * for the same names would, the copies cover the link's mirrors and the deleted topics with their names.
 */
export class ErasureCopier {
  /** Whether the latest listing has shown that a standby has replaced the source. */
  isSourceReplaced = false
  readonly #context: LinkContext
  readonly #sync: LinkAccess
  /** `ErasurePlan.settled` of the previous round. */
  #settled: ReadonlyMap<string, string> = new Map()

  constructor(context: LinkContext, sync: LinkAccess) {
    this.#context = context
    this.#sync = sync
  }

  /** @param names the local topics whose source topic exists and is the mirrored one */
  async run(link: Link, names: ReadonlySet<string>, problems: LinkProblem[]): Promise<void> {
    const { image } = this.#context.metadata
    const mirrors = mirrorTopicsOf(this.#context, link.name)
    const mirrorNames = new Set(mirrors.map(({ name }) => name))
    const targets: Target[] = [
      ...mirrors
        .filter(({ name }) => names.has(name))
        .map(({ id, name, mirror }) => ({ id: uuidToString(id), name, sourceTopicId: mirror.topicId })),
      ...deletedTopicsOf(image)
        .filter(({ name }) => mirrorNames.has(name) || reservingLinkOf(image, name) === link.name)
        .map(({ id, name }) => ({ id, name, sourceTopicId: null })),
    ]
    // These can have records of the source, but the source's requests no longer reach them.
    const targetIds = new Set(targets.map(({ id }) => id))
    const unlisted = filledTopicsOf(image, link).flatMap(({ id, name }) => (targetIds.has(id) ? [] : name))
    const attachedIds = new Set(linkHistoryOf(image).attachedIds)
    const plan = await this.#list(link, targets, attachedIds, unlisted, problems)
    for (const { name } of plan?.uncovered ?? []) problems.push(warningProblem('topic', name, UNCOVERED))
    if (plan?.isAwaited && unlisted.length > 0) problems.push(warningProblem('topic', unlisted[0]!, UNLISTED))
    const steps = plan?.steps(unlisted.length > 0) ?? []
    let failure: Error | null = null
    for (const step of steps.slice(0, STEPS_PER_ROUND_MAX)) {
      await this.#report(link, step)
      // A deleted topic gets a copy of its own, which waits for no mirror and needs another permission.
      for (const group of groupBy(step.missing, (target) => target.sourceTopicId === null).values())
        await this.#copy(link, step.id, group).catch((error: unknown) => {
          // A request that is invalid or does not fit must not hold back the later ones.
          if (!(error instanceof LinkError || isKafkaError(error))) throw error
          failure ??= error
        })
    }
    for (const { id } of deferredErasuresOf(image, link.name))
      problems.push(
        warningProblem('link', link.name, `erasure request ${id} waits until the mirrors have its records`),
      )
    if (failure !== null) throw failure
    if (steps.length > STEPS_PER_ROUND_MAX)
      throw new LinkError('unavailable', 'more requests remain for the next round')
  }

  /** Resolves to the plan, if the source can have requests. Adds the topics whose requests it hides to `unlisted`. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async #list(
    link: Link,
    topics: readonly Target[],
    attachedIds: ReadonlySet<string>,
    unlisted: string[],
    problems: LinkProblem[],
  ) {
    const { metadata, environment } = this.#context
    const { image } = metadata
    const slice = new TimeSlice(environment)
    let plan: ErasurePlan<Target> | undefined
    for (let start = 0; start < topics.length; ) {
      const chunk = topics.slice(start, start + LISTED_TOPICS_MAX)
      const request = {
        ...reporterOf(this.#context, link),
        topics: chunk.map((target) => ({
          name: sourceNameOf(link, target),
          digest: this.#settled.get(target.id) ?? '',
        })),
      }
      const response = await this.#sync.read(link, (source) =>
        requestFromMillrace(source, 'ListLinkErasures', request),
      )
      // Apache Kafka has no erasure requests.
      if (response === null) return undefined
      if (response.topics.length === 0 || response.topics.length > chunk.length) throw invalidResponse()
      if (response.hasInvalidRequests && start === 0)
        problems.push(errorProblem('link', link.name, INVALID_AT_SOURCE))
      this.isSourceReplaced = response.isReplaced
      if (response.isReplaced && start === 0) problems.push(errorProblem('link', link.name, REPLACED))
      plan ??= new ErasurePlan(
        [...validErasuresOf(image), ...deferredErasuresOf(image, link.name)],
        attachedIds,
      )
      for (const [index, result] of response.topics.entries()) {
        const topic = chunk[index]!
        if (result.errorCode === ERROR_CODES.NONE) plan.add(listingOf(topic, result))
        else {
          const message = `cannot list its erasure requests at the source: ${errorName(result.errorCode)}`
          if (topic.sourceTopicId !== null) problems.push(errorProblem('topic', topic.name, message))
          unlisted.push(topic.name)
        }
        if (plan.requestCount > REQUESTS_MAX) throw invalidResponse()
        if (slice.isExpired) await slice.next()
      }
      start += response.topics.length
    }
    this.#settled = plan?.settled ?? new Map()
    return plan
  }

  /** The report only informs the source's operator, so a rejected one delays no copy. The next round repeats it. */
  async #report(link: Link, { id, topic, report }: ErasureStep<Target>): Promise<void> {
    if (report === null) return
    const request = {
      ...reporterOf(this.#context, link),
      id,
      topic: sourceNameOf(link, topic),
      isDone: report === 'done',
    }
    await this.#sync.read(link, (source) =>
      requestFromMillrace(source, 'ReportLinkErasure', request).catch((error: unknown) => {
        if (!isKafkaError(error)) throw error
      }),
    )
  }

  /** Stores a deferred copy of a request for these topics. */
  async #copy(link: Link, sourceId: string, targets: readonly Target[]): Promise<void> {
    const context = this.#context
    const { image } = context.metadata
    const names = [...new Set(targets.map(({ name }) => name))]
    const isDeleted = targets[0]!.sourceTopicId === null
    // For deleted topics, only the keys are needed.
    const topics = (isDeleted ? targets.slice(0, 1) : targets).map((target) => ({
      name: sourceNameOf(link, target),
      topicId: target.sourceTopicId ?? '',
    }))
    const response = await this.#sync.read(link, (source) =>
      requestFromMillrace(source, 'DescribeLinkErasure', { id: sourceId, topics }),
    )
    if (response?.topics.length !== topics.length) throw invalidResponse()
    const erasure = copyOf(sourceId, response, targets, context.environment.wallMs())
    if (erasure === null) throw invalidResponse()
    await this.#sync.change(link, async () => {
      // The ID follows from the topics, so a repeated copy finds the first one.
      if (isInvalidErasure(image, erasure.id))
        throw new LinkError('conflict', `the copy ${erasure.id} is invalid: see 'millrace cluster health'`)
      if (image.clusterState.has(ERASURE_ENTRY_PREFIX + erasure.id)) return
      // The source can already replace the records of a mirror, so erasing them needs no other permission. A
      // deleted topic need not have been a mirror.
      const denial = ownerDenial(
        context,
        link,
        names.flatMap((name) => onTopic(name, isDeleted ? 'delete' : 'write')),
      )
      if (denial !== null) throw new LinkError('conflict', denial)
      const evictable = () => completedErasureIds(image, context.environment)
      const own = [
        ...validErasuresOf(image).filter((other) => other.link === link.name),
        ...deferredErasuresOf(image, link.name),
      ]
      const admission = admitCopy(erasure, own, new Set(evictable()), image.links.size)
      if (admission.kind === 'full')
        throw new LinkError('conflict', 'the link has used its share of the erasure limits')
      await replaceEntries(context, admission.evicted)
      await replaceEntries(context, erasuresToEvict(configsOf(context, link, erasure), image, evictable()))
      // A request that started now could complete before the mirrors have fetched the records that it covers.
      await store(context, link, erasure, 'deferred')
      auditAsOwner(context, link, 'CopyErasure', names)
      await startDeferredErasures(context, link)
    })
  }
}

function reporterOf({ metadata }: LinkContext, link: Link) {
  return { clusterId: metadata.image.clusterId, link: link.name }
}

function sourceNameOf({ prefix }: Link, { name }: Target): string {
  return name.slice(prefix.length)
}

/** @throws LinkError if the listing is invalid */
function listingOf(
  topic: Target,
  { digest, requests }: ListLinkErasuresResponse['topics'][number],
): Listing<Target> {
  if (digest.length > 64) throw invalidResponse()
  const parsed = requests.map(({ id, originalId, isComplete, reportState: code }) => {
    const reportState = REPORT_STATES[code]
    if (!isErasureId(id) || !isErasureId(originalId) || reportState === undefined) throw invalidResponse()
    return { id, originalId, isComplete, reportState }
  })
  return { topic, topicId: topic.id, digest, requests: parsed }
}

/**
 * Returns the local copy of a request, or null if the response is invalid. The source determines only the keys and the
 * offsets, so it cannot erase in other topics than `targets`. A deleted one gets its range when the copy starts.
 */
export function copyOf(
  sourceId: string,
  { salt, hashes, topics }: Pick<DescribeLinkErasureResponse, 'salt' | 'hashes' | 'topics'>,
  targets: readonly Target[],
  nowMs: number,
): KeyErasure | null {
  const hash = createHash('sha256').update(String(targets.map(({ id }) => id)))
  const erasure = {
    kind: 'keys',
    id: (sourceId.slice(0, ORIGIN_LENGTH) + hash.digest('hex')).slice(0, sourceId.length),
    createdMs: Math.floor(nowMs),
    salt: salt.toString('base64'),
    hashes: hashes.toString('base64'),
    topics: targets.map(({ id, name, sourceTopicId }, index) => {
      if (sourceTopicId === null) return { id, name, endOffsets: [] }
      const { endOffsets, partitions } = topics[index]!
      return {
        id,
        name,
        endOffsets,
        ...(partitions && { offsets: partitions.map(({ offsets }) => offsets) }),
      }
    }),
  }
  return isKeyErasure(erasure) ? erasure : null
}

/** Returns an error if the link cannot read the erasure requests of a Millrace source. */
export async function checkErasureAccess(
  context: LinkContext,
  link: Link,
  source: Cluster,
): Promise<LinkProblem[]> {
  try {
    await requestFromMillrace(source, 'ListLinkErasures', { ...reporterOf(context, link), topics: [] })
    return []
  } catch (error) {
    if (!(error instanceof LinkError)) throw error
    return [errorProblem('link', link.name, error.message)]
  }
}

/**
 * Starts each copied request whose records the mirrors have. It first adapts the ranges to the local logs. Call it
 * from a task of `LinkSync.changes`, and before a sealed topic becomes writable.
 * @param known the status of the topics that are being sealed, if the caller acts on it
 * @throws LinkError
 */
export async function startDeferredErasures(
  context: LinkContext,
  link: Link,
  known: readonly MirrorPartitionStatus[] = [],
): Promise<void> {
  const { image } = context.metadata
  const deferred = deferredErasuresOf(image, link.name)
  if (deferred.length === 0) return
  const statuses = [...(await partitionStatusOf(context, mirrorTopicsOf(context, link.name))), ...known]
  const byPartition = new Map(statuses.map((status) => [`${status.topic} ${status.partition}`, status]))
  for (const erasure of deferred) {
    let isWaiting = false
    const topics = erasure.topics.map((entry) => {
      const topic = image.topicsById.get(uuidFromString(entry.id)!)
      // No record can follow, so the copy covers what a local request for a deleted topic does.
      if (topic === undefined) return { ...entry, coversAll: true }
      const isMirroring = mirrorOf(topic.configs)?.phase === 'mirroring'
      const length = Math.max(entry.endOffsets.length, topic.partitions.length)
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      const endOffsets = Array.from({ length }, (_, index) => {
        const end = entry.endOffsets[index] ?? 0
        const status = byPartition.get(`${topic.name} ${index}`)
        // The topic is writable, and has its final offsets already, or the link has not added the partition yet.
        if (status === undefined) {
          isWaiting ||= isMirroring && end > 0
          return isMirroring || index < topic.partitions.length ? end : 0
        }
        // The request must never cover a record that is written after a promotion.
        if (status.state === 'sealed') return Math.min(end, status.endOffset!)
        // The log can have a history that the source has lost, whose offsets say nothing about the request.
        if (status.state === 'diverged') return status.endOffset!
        const localEnd = status.endOffset ?? 0
        // No further record arrives. If it has more, only a repair shows whether those are newer than the request.
        if (status.state === 'overtaken' && localEnd <= end) return localEnd
        isWaiting ||= localEnd < end || (localEnd > end && status.state !== 'mirroring')
        return end
      })
      if (isSameJson(endOffsets, entry.endOffsets)) return entry
      return { ...entry, endOffsets, sourceEndOffsets: entry.sourceEndOffsets ?? entry.endOffsets }
    })
    if (!isWaiting || !isSameJson(topics, erasure.topics))
      await store(context, link, { ...erasure, topics }, isWaiting ? 'deferred' : 'started')
  }
}

function configsOf(context: LinkContext, link: Link, erasure: Erasure) {
  const disks = disksOf(context.metadata.image)
  return new Map(erasureConfigs({ ...bareErasure(erasure), disks, link: link.name }, LINKS_OWNER))
}

function store(
  context: LinkContext,
  link: Link,
  erasure: Erasure,
  state: 'deferred' | 'started',
): Promise<void> {
  assert(erasure.kind === 'keys', "a link must not copy a request for the services' logs")
  const configs = configsOf(context, link, erasure)
  if (state === 'deferred') configs.set(DEFERRED, link.name)
  return replaceEntries(context, [erasure.id], configs)
}

/** Without `configs`, removes the requests. */
async function replaceEntries(
  context: LinkContext,
  ids: readonly string[],
  configs = new Map<string, string>(),
): Promise<void> {
  const changes = Array.from(configs, ([name, value]) => ({ name, value, operation: 'set' as const }))
  const all = ids.map(
    (id) => ({ resource: 'cluster', name: ERASURE_ENTRY_PREFIX + id, replace: true, changes }) as const,
  )
  const errors = await submitEach(context, all, alterConfigsCommand)
  const error = errors.find(Boolean)
  if (error) throw new LinkError('conflict', error)
}

function invalidResponse(): LinkError {
  return new LinkError('conflict', 'the source has sent an invalid or too large request')
}
