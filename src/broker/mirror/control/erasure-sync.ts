import { createHash } from 'node:crypto'
import { assert } from '../../../base/assert.ts'
import { isSameJson } from '../../../base/collections.ts'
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
  DescribeLinkErasureResponseTopic,
  ListLinkErasuresResponse,
} from '../../../protocol/generated/links.ts'
import {
  completedErasureIds,
  deferredErasuresOf,
  disksOf,
  erasureConfigs,
  isInvalidErasure,
  validErasuresOf,
} from '../../erasure/stored-erasure.ts'
import { DEFERRED } from '../../metadata/erasure-entry.ts'
import { ERASURE_ENTRY_PREFIX, erasuresToEvict } from '../../metadata/erasures.ts'
import { alterConfigsCommand } from '../../metadata/metadata-command.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { admitCopy, ErasurePlan, type ErasureStep, type Listing, ORIGIN_LENGTH } from './erasure-steps.ts'
import { requestFromMillrace } from './link-api.ts'
import {
  auditAsOwner,
  isStoppedForGood,
  type LinkAccess,
  type LinkContext,
  type MirrorTopic,
  mirrorTopicsOf,
  onTopic,
  ownerDenial,
  partitionStatusOf,
  submitEach,
} from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'

/** All links count as one user, so that they leave half of the cluster's limits to local requests. */
const OWNER = 'links'
const REQUESTS_MAX = 50_000
/** The requests that one round copies or reports. Later rounds do the rest. */
const STEPS_PER_ROUND_MAX = 50

const INVALID_AT_SOURCE =
  "the source has an invalid erasure request, which can cover any topic: see 'millrace cluster health' there"

/** Copies the erasure requests of a Millrace source for the topics that one link mirrors, and reports their state. */
export class ErasureCopier {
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
    const topics = mirrorTopicsOf(this.#context, link.name).filter(({ name }) => names.has(name))
    const steps = await this.#list(link, topics, problems)
    let failure: Error | null = null
    for (const step of steps.slice(0, STEPS_PER_ROUND_MAX)) {
      await this.#report(link, step)
      try {
        if (step.missing.length > 0) await this.#copy(link, step.id, step.missing)
      } catch (error) {
        // A request that is invalid or does not fit must not hold back the later ones.
        if (!(error instanceof LinkError || isKafkaError(error))) throw error
        failure ??= error
      }
    }
    for (const { id } of deferredErasuresOf(this.#context.metadata.image, link.name))
      problems.push(
        warningProblem('link', link.name, `erasure request ${id} waits until the mirrors have its records`),
      )
    if (failure !== null) throw failure
    if (steps.length > STEPS_PER_ROUND_MAX)
      throw new LinkError('unavailable', 'more requests remain for the next round')
  }

  /** Returns the work that the source's requests need. */
  async #list(link: Link, topics: readonly MirrorTopic[], problems: LinkProblem[]) {
    const { metadata, environment } = this.#context
    const { image } = metadata
    const slice = new TimeSlice(environment)
    let plan: ErasurePlan<MirrorTopic> | undefined
    for (let start = 0; start < topics.length; ) {
      const chunk = topics.slice(start, start + LISTED_TOPICS_MAX)
      const request = {
        ...reporterOf(this.#context, link),
        topics: chunk.map(({ id, mirror }) => ({
          name: mirror.topic,
          digest: this.#settled.get(uuidToString(id)) ?? '',
        })),
      }
      const response = await this.#sync.read(link, (source) =>
        requestFromMillrace(source, 'ListLinkErasures', request),
      )
      // Apache Kafka has no erasure requests.
      if (response === null) return []
      if (response.topics.length === 0 || response.topics.length > chunk.length) throw invalidResponse()
      if (response.hasInvalidRequests && start === 0)
        problems.push(errorProblem('link', link.name, INVALID_AT_SOURCE))
      plan ??= new ErasurePlan([...validErasuresOf(image), ...deferredErasuresOf(image, link.name)])
      for (const [index, result] of response.topics.entries()) {
        const topic = chunk[index]!
        if (result.errorCode === ERROR_CODES.NONE) plan.add(listingOf(topic, result))
        else {
          const message = `cannot list its erasure requests at the source: ${errorName(result.errorCode)}`
          problems.push(errorProblem('topic', topic.name, message))
          plan.addUnlisted()
        }
        if (plan.requestCount > REQUESTS_MAX) throw invalidResponse()
        if (slice.isExpired) await slice.next()
      }
      start += response.topics.length
    }
    this.#settled = plan?.settled ?? new Map()
    return plan?.steps() ?? []
  }

  /** The report only informs the source's operator, so a rejected one delays no copy. The next round repeats it. */
  async #report(link: Link, { id, topic, report }: ErasureStep<MirrorTopic>): Promise<void> {
    if (report === null) return
    const request = {
      ...reporterOf(this.#context, link),
      id,
      topic: topic.mirror.topic,
      isDone: report === 'done',
    }
    await this.#sync.read(link, (source) =>
      requestFromMillrace(source, 'ReportLinkErasure', request).catch((error: unknown) => {
        if (!isKafkaError(error)) throw error
      }),
    )
  }

  /** Stores a deferred copy of a request for these topics. */
  async #copy(link: Link, sourceId: string, mirrors: readonly MirrorTopic[]): Promise<void> {
    const context = this.#context
    const { image } = context.metadata
    const request = { id: sourceId, topics: mirrors.map(({ mirror }) => mirror.topic) }
    const response = await this.#sync.read(link, (source) =>
      requestFromMillrace(source, 'DescribeLinkErasure', request),
    )
    const erasure = response && copyOf(sourceId, response, mirrors, context.environment.wallMs())
    if (erasure === null) throw invalidResponse()
    const names = mirrors.map(({ name }) => name)
    await this.#sync.change(link, async () => {
      // The ID follows from the topics, so a repeated copy finds the first one.
      if (isInvalidErasure(image, erasure.id))
        throw new LinkError('conflict', `the copy ${erasure.id} is invalid: see 'millrace cluster health'`)
      if (image.clusterState.has(ERASURE_ENTRY_PREFIX + erasure.id)) return
      // The source can already replace the records of a mirror, so erasing them needs no other permission.
      const denial = ownerDenial(
        context,
        link,
        names.flatMap((name) => onTopic(name, 'write')),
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

/** @throws LinkError if the listing is invalid */
function listingOf(
  topic: MirrorTopic,
  { digest, requests }: ListLinkErasuresResponse['topics'][number],
): Listing<MirrorTopic> {
  if (digest.length > 64) throw invalidResponse()
  const parsed = requests.map(({ id, reportState: code }) => {
    const reportState = REPORT_STATES[code]
    if (!isErasureId(id) || reportState === undefined) throw invalidResponse()
    return { id, reportState }
  })
  return { topic, topicId: uuidToString(topic.id), digest, requests: parsed }
}

/**
 * Returns the local copy of a request, or null if the response is invalid. The source determines only the keys and the
 * offsets, so it cannot erase in other topics than `mirrors`.
 */
export function copyOf(
  sourceId: string,
  { salt, hashes, topics }: Pick<DescribeLinkErasureResponse, 'salt' | 'hashes' | 'topics'>,
  mirrors: readonly Pick<MirrorTopic, 'id' | 'name'>[],
  nowMs: number,
): KeyErasure | null {
  if (topics.length !== mirrors.length) return null
  const hash = createHash('sha256').update(String(mirrors.map(({ id }) => id)))
  const erasure = {
    kind: 'keys',
    id: (sourceId.slice(0, ORIGIN_LENGTH) + hash.digest('hex')).slice(0, sourceId.length),
    createdMs: Math.floor(nowMs),
    salt: salt.toString('base64'),
    hashes: hashes.toString('base64'),
    topics: topics.map(({ origins, ...range }, index) => ({
      id: uuidToString(mirrors[index]!.id),
      name: mirrors[index]!.name,
      ...rangeOf(range),
      ...(origins && { origins: origins.map((one) => ({ id: one.id, name: one.name, ...rangeOf(one) })) }),
    })),
  }
  return isKeyErasure(erasure) ? erasure : null
}

function rangeOf({ endOffsets, coversAll, partitions }: Omit<DescribeLinkErasureResponseTopic, 'origins'>) {
  return {
    endOffsets,
    ...(coversAll && { coversAll }),
    ...(partitions && { offsets: partitions.map(({ offsets }) => offsets) }),
  }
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
 * Starts each copied request whose records the mirrors have. It first lowers the end offsets of the partitions that will
 * get no more records from the source, so a request never covers a record that is written after a promotion. Call it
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
      if (topic === undefined) return entry
      const isMirroring = mirrorOf(topic.configs)?.phase === 'mirroring'
      const endOffsets = entry.endOffsets.map((end, index) => {
        const status = byPartition.get(`${topic.name} ${index}`)
        // The topic is writable, and has its final offsets already, or the link has not added the partition yet.
        if (status === undefined) {
          isWaiting ||= isMirroring && end > 0
          return isMirroring || index < topic.partitions.length ? end : 0
        }
        if (status.state === 'sealed' || isStoppedForGood(status)) return Math.min(end, status.endOffset!)
        isWaiting ||= (status.endOffset ?? 0) < end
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
  return new Map(erasureConfigs({ ...bareErasure(erasure), disks, link: link.name }, OWNER))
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
