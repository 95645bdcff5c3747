import { createHash } from 'node:crypto'
import { chunksOf, getOrCreate, isSameJson, sumBy } from '../../../base/collections.ts'
import { tryOrNull } from '../../../base/errors.ts'
import { boundedString, listOf, nullOr, objectOf, tupleOf } from '../../../base/peer-schemas.ts'
import { uuidFromString, uuidToString } from '../../../base/uuid.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  bareErasure,
  ERASURE_ACL_TOPIC,
  ERASURE_QUERY,
  type Erasure,
  isErasureId,
  isKeyErasure,
  type KeyErasure,
} from '../../../model/broker/erasure.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { CONFIG_RESOURCE } from '../../api/admin/describe-configs.ts'
import {
  completedErasureIds,
  deferredErasuresOf,
  disksOf,
  erasureConfigs,
  validErasuresOf,
} from '../../erasure/stored-erasure.ts'
import { DEFERRED } from '../../metadata/erasure-entry.ts'
import { ERASURE_ENTRY_PREFIX, erasuresToEvict } from '../../metadata/erasures.ts'
import { alterConfigsCommand } from '../../metadata/metadata-command.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import {
  auditAsOwner,
  isStoppedForGood,
  type LinkContext,
  type MirrorTopic,
  mirrorTopicsOf,
  onTopic,
  ownerDenial,
  partitionStatusOf,
  submitEach,
} from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'

/** The access of a `LinkSync` to its source and to the local metadata. */
interface LinkSync {
  read<Result>(link: Link, read: (source: Cluster) => Promise<Result>): Promise<Result>
  change(link: Link, change: () => Promise<void>): Promise<void>
}

/** All links count as one user, so that they leave half of the cluster's limits to local requests. */
const OWNER = 'links'
const OPEN_MAX = 48
const LENGTH_MAX = 4 * 1024 * 1024
const TOPICS_PER_QUERY = 100
const REQUESTS_MAX = 50_000
/** The requests that one round copies or reports. Later rounds do the rest. */
const STEPS_PER_ROUND_MAX = 50
/** A copy's ID starts with this many digits of the original's, also after a chain of links. */
const ORIGIN_LENGTH = 16

const DENIED = `the source denied access to its erasure requests, so erased records would stay in the mirrors: run 'millrace acl add User:NAME --allow read --topic ${ERASURE_ACL_TOPIC}' there for the link's user`

const UNREADABLE =
  'cannot list its erasure requests at the source, which needs the read and describe-configs permissions'

const isListing = objectOf<{ digest: string; requests: readonly (readonly [string, string | null])[] }>({
  digest: boundedString(64),
  requests: listOf(
    tupleOf<readonly [string, string | null]>(isErasureId, nullOr(boundedString(7))),
    REQUESTS_MAX,
  ),
})
const lengthOf = (erasure: Erasure) => JSON.stringify(erasure).length
const coverageKey = (id: string, topicId: string) => id.slice(0, ORIGIN_LENGTH) + topicId

/** Copies the erasure requests of a Millrace source for the topics that one link mirrors, and reports their state. */
export class ErasureCopier {
  readonly #context: LinkContext
  readonly #sync: LinkSync
  /** By local topic ID, the digest of the source's requests when all were complete here. */
  #digests = new Map<string, string>()

  constructor(context: LinkContext, sync: LinkSync) {
    this.#context = context
    this.#sync = sync
  }

  /** @param names the local topics whose source topic exists and is the mirrored one */
  async run(link: Link, names: ReadonlySet<string>, problems: LinkProblem[]): Promise<void> {
    const topics = mirrorTopicsOf(this.#context, link.name).filter(({ name }) => names.has(name))
    const requests = await this.#list(link, topics, problems)
    let [steps, failure] = [0, null as LinkError | null]
    for (const [id, { missing, state, reported, topic }] of requests) {
      if (missing.length === 0 && (reported === 'done' || reported === state)) continue
      if (++steps > STEPS_PER_ROUND_MAX)
        throw new LinkError('unavailable', 'more requests remain for the next round')
      if (reported !== 'done' && reported !== state) await this.#query(link, [topic], state, () => id)
      if (missing.length > 0)
        await this.#copy(link, id, missing).catch((error: unknown) => {
          if (!(error instanceof LinkError)) throw error
          failure ??= error
        })
    }
    for (const { id } of deferredErasuresOf(this.#context.metadata.image, link.name))
      problems.push(
        warningProblem('link', link.name, `erasure request ${id} waits until the mirrors have its records`),
      )
    if (failure !== null) throw failure
  }

  /** Returns the source's requests that may need work, with the topics for which they have no local copy. */
  async #list(link: Link, topics: readonly MirrorTopic[], problems: LinkProblem[]) {
    const requests = new Map<
      string,
      { missing: MirrorTopic[]; state: string; reported: string | null; topic: MirrorTopic }
    >()
    const digests = new Map<string, string>()
    let isComplete: Map<string, boolean> | undefined
    for (const chunk of chunksOf(topics, TOPICS_PER_QUERY)) {
      const listings = await this.#query(link, chunk, 'list', ({ id }) => this.#digests.get(id) ?? '')
      // Apache Kafka, or a cluster without requests.
      if (listings.every((listing) => listing === null)) break
      isComplete ??= this.#coverage(link)
      for (const [position, topic] of chunk.entries()) {
        const [listing, topicId] = [listings[position], uuidToString(topic.id)]
        if (listing === undefined) {
          problems.push(errorProblem('topic', topic.name, UNREADABLE))
          continue
        }
        if (!isListing(listing) || requests.size > REQUESTS_MAX) throw invalidResponse()
        digests.set(topic.id, listing.digest)
        for (const [id, report] of listing.requests) {
          // The copy was evicted, and the source has none of the records any more.
          if (report === 'closed' && !isComplete.has(coverageKey(id, ''))) continue
          const reported = report === 'closed' ? 'done' : report
          const request = getOrCreate(requests, id, () => ({ missing: [], state: 'done', reported, topic }))
          const isDone = isComplete.get(coverageKey(id, topicId))
          if (isDone === undefined && request.missing.at(-1) !== topic) request.missing.push(topic)
          if (!isDone) request.state = 'pending'
          if (!isDone || reported !== 'done') digests.delete(topic.id)
        }
      }
    }
    this.#digests = digests
    return requests
  }

  /** Returns by `coverageKey` whether the local request is complete. The empty topic ID marks that one exists. An invalid copy counts as missing, and thus as pending. */
  #coverage(link: Link): Map<string, boolean> {
    const { image } = this.#context.metadata
    const isComplete = new Map<string, boolean>()
    for (const { id, topics, completion } of [
      ...validErasuresOf(image),
      ...deferredErasuresOf(image, link.name),
    ])
      for (const topic of [...topics, { id: '' }])
        isComplete.set(coverageKey(id, topic.id), completion !== null)
    return isComplete
  }

  /**
   * Resolves to the response for each topic: null if it is empty, and undefined if the source returned an error.
   * @throws LinkError if the link's user may not query erasure requests at all
   */
  async #query(
    link: Link,
    topics: readonly MirrorTopic[],
    operation: string,
    argumentOf: (topic: MirrorTopic) => string,
  ): Promise<unknown[]> {
    const queries = topics.map((topic) => ({ topic: topic.mirror.topic, argument: argumentOf(topic) }))
    const results = await this.#sync.read(link, (source) =>
      send(this.#context, link, source, operation, queries),
    )
    if (results.some(isDenied)) throw new LinkError('conflict', DENIED)
    const byName = new Map(results.map((result) => [result.resourceName, result]))
    return topics.map(({ mirror }) => {
      const result = byName.get(mirror.topic)
      if (result?.errorCode !== 0) return undefined
      const parts = result.configs.filter(({ name }) => name === ERASURE_QUERY)
      if (sumBy(parts, ({ value }) => value?.length ?? 0) > LENGTH_MAX) throw invalidResponse()
      return tryOrNull((): unknown => JSON.parse(parts.map(({ value }) => value).join('')))
    })
  }

  /** Stores a deferred copy of a request. The source determines no topic, but only the keys and the offsets. */
  async #copy(link: Link, sourceId: string, mirrors: readonly MirrorTopic[]): Promise<void> {
    const context = this.#context
    const { image } = context.metadata
    const [keys] = await this.#query(link, mirrors.slice(0, 1), 'keys', () => sourceId)
    const { salt, hashes } = (keys ?? {}) as Partial<KeyErasure>
    const topics: object[] = []
    for (const chunk of chunksOf(mirrors, TOPICS_PER_QUERY)) {
      const found = await this.#query(link, chunk, 'topic', () => sourceId)
      topics.push(
        ...chunk.map(({ id, name }, at) => ({ ...(found[at] as object), id: uuidToString(id), name })),
      )
      if (JSON.stringify(topics).length > LENGTH_MAX) throw invalidResponse()
    }
    const hash = createHash('sha256').update(String(mirrors.map(({ id }) => id)))
    const id = (sourceId.slice(0, ORIGIN_LENGTH) + hash.digest('hex')).slice(0, sourceId.length)
    const erasure = {
      kind: 'keys',
      id,
      createdMs: Math.floor(context.environment.wallMs()),
      salt,
      hashes,
      topics,
    }
    if (!isKeyErasure(erasure)) throw invalidResponse()
    const names = mirrors.map(({ name }) => name)
    await this.#sync.change(link, async () => {
      const own = [
        ...validErasuresOf(image).filter((other) => other.link === link.name),
        ...deferredErasuresOf(image, link.name),
      ]
      const candidates = new Set(completedErasureIds(image, context.environment))
      const evicted: string[] = []
      let excess = sumBy([erasure, ...own], lengthOf) - LENGTH_MAX / image.links.size
      for (const other of own) {
        if (excess <= 0 || !candidates.delete(other.id)) continue
        evicted.push(other.id)
        excess -= lengthOf(other)
      }
      const isFull =
        excess > 0 ||
        own.filter(({ completion }) => completion === null).length >= OPEN_MAX / image.links.size
      const denial = isFull
        ? 'the link has used its share of the erasure limits'
        : ownerDenial(
            context,
            link,
            names.flatMap((name) => onTopic(name, 'write')),
          )
      if (denial !== null) throw new LinkError('conflict', denial)
      if (image.clusterState.has(ERASURE_ENTRY_PREFIX + id)) return
      await replaceEntries(context, evicted)
      await replaceEntries(
        context,
        erasuresToEvict(
          configsOf(context, link, erasure),
          image,
          completedErasureIds(image, context.environment),
        ),
      )
      await store(context, link, erasure, true)
      auditAsOwner(context, link, 'CopyErasure', names)
      await startDeferredErasures(context, link)
    })
  }
}

/**
 * Returns an error if the source denies the link's user all erasure queries. Apache Kafka ignores them.
 * @param topic A topic of the source. The default serves if there is none, because the permission is checked first.
 */
export async function checkErasureAccess(
  context: LinkContext,
  link: Link,
  source: Cluster,
  topic: string = ERASURE_ACL_TOPIC,
): Promise<LinkProblem[]> {
  const results = await send(context, link, source, 'list', [{ topic, argument: '' }])
  return results.some(isDenied) ? [errorProblem('link', link.name, DENIED)] : []
}

async function send(
  { metadata }: LinkContext,
  link: Link,
  source: Cluster,
  operation: string,
  queries: readonly { topic: string; argument: string }[],
) {
  const cluster = `${metadata.image.clusterId}/${link.name}`.slice(0, 100)
  const resources = queries.map(({ topic, argument }) => ({
    resourceType: CONFIG_RESOURCE.topic,
    resourceName: topic,
    configurationKeys: [`${ERASURE_QUERY}${operation} ${cluster} ${argument}`],
  }))
  return (await source.sendToAny('DescribeConfigs', { resources })).results
}

function isDenied({ errorCode }: { readonly errorCode: number }): boolean {
  return errorCode === ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED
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
      return { ...entry, endOffsets }
    })
    if (!isWaiting || !isSameJson(topics, erasure.topics))
      await store(context, link, { ...erasure, topics }, isWaiting)
  }
}

function configsOf(context: LinkContext, link: Link, erasure: Erasure) {
  const disks = disksOf(context.metadata.image)
  return new Map(erasureConfigs({ ...bareErasure(erasure), disks, link: link.name }, OWNER))
}

function store(context: LinkContext, link: Link, erasure: Erasure, isDeferred: boolean): Promise<void> {
  const configs = configsOf(context, link, erasure)
  if (isDeferred) configs.set(DEFERRED, link.name)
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
