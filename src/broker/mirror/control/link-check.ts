import { sumBy } from '../../../base/collections.ts'
import { withTimeout } from '../../../base/timing.ts'
import { describeLogDirectories } from '../../../kafka-client/admin/cluster-admin.ts'
import { describeQuotas } from '../../../kafka-client/admin/quota-admin.ts'
import { describeUsers } from '../../../kafka-client/admin/user-admin.ts'
import { ClientError, ignoreClientError, isKafkaError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { fetchPartition, withoutWait } from '../../../kafka-client/consume/fetch-request.ts'
import { offsetsAt, resolveOffsetRanges } from '../../../kafka-client/consume/offset-lookup.ts'
import { partitionKey, type TopicPartition } from '../../../kafka-client/topic-partition.ts'
import { type Link, linkServicePermissions } from '../../../model/broker/link.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchMagic,
  batchRecordCount,
} from '../../../protocol/record-batch.ts'
import {
  isSharedWithSource,
  linksOf,
  selectsGroup,
  selectsLocalName,
  selectsTopic,
} from '../../metadata/link-selection.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { hasBeenSource } from '../../options/service-topic-configs.ts'
import { isSameBatch } from '../fetch/source-batches.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import { ALTER_CLUSTER, checkAcls } from './acl-sync.ts'
import { checkErasureAccess } from './erasure-sync.ts'
import { commitPermissions, listSourceGroups, readGroupOffsets, shareGroupWarning } from './group-sync.ts'
import { asOwner, type LinkContext, mapInChunks, onTopic, ownerDenial, submitEach } from './link-context.ts'
import {
  errorProblem,
  failureOf,
  isError,
  LinkError,
  type LinkProblem,
  sanitize,
  topicErrors,
  warningProblem,
} from './link-problem.ts'
import { describeSourceAcls } from './source-acls.ts'
import { ITEM_TIMEOUT_MS, SourceSession, unreadableSource } from './source-session.ts'
import {
  CLUSTER_ID_PATTERN,
  configWarningsOf,
  type DescribedTopic,
  describeSourceTopics,
  listSourceTopics,
} from './source-topics.ts'
import {
  creationOf,
  NO_PARTITIONS_LEFT,
  partitionsLeftOf,
  servicePermissionsOf,
  topicObstacle,
} from './topic-sync.ts'

const CHECK_TIMEOUT_MS = 25_000
/** A check reads the offsets of at most this many groups, and a record of at most this many topics. */
const PROBES_MAX = 250

/** The result of checking a link. `sizeBytes` is the size of one replica, or null if the source does not report it. */
interface LinkCheck {
  readonly sourceClusterId: string
  readonly topics: (DescribedTopic & {
    readonly action: 'create' | 'attach' | 'keep'
    sizeBytes: number | null
  })[]
  readonly groups: string[]
  readonly problems: LinkProblem[]
}

/** A check in progress. `obstacles` are the errors that this cluster causes: a name that is taken, or a missing permission. */
type Findings = LinkCheck & { readonly obstacles: LinkProblem[] }

/**
 * Verifies a link against its source and the local cluster, and changes nothing. The mode `access` verifies only
 * the connection. `attach` accepts existing topics whose records the source also has.
 * @throws LinkError if the source cannot be read
 */
export async function checkLink(
  context: LinkContext,
  link: Link,
  mode: 'access' | 'create' | 'attach',
  previous: Link | null = null,
): Promise<LinkCheck> {
  const session = new SourceSession(context)
  try {
    return await session.read(link, CHECK_TIMEOUT_MS, async (source) => {
      const { clusterId } = await source.sendToAny('Metadata', { topics: [] })
      if (clusterId === null || !CLUSTER_ID_PATTERN.test(clusterId))
        throw new LinkError('conflict', 'the source has no valid cluster ID')
      if (clusterId === context.metadata.image.clusterId)
        throw new LinkError('conflict', 'the source is this cluster: a link must read another one')
      const verified = { ...link, sourceClusterId: clusterId }
      const check: Findings = {
        sourceClusterId: clusterId,
        topics: [],
        groups: [],
        obstacles: [],
        problems: await checkServices(context, verified),
      }
      if (mode === 'access' || link.topics.length === 0) return check
      await checkTopics(context, verified, source, check, mode === 'attach')
      check.problems.push(...(await checkErasureAccess(context, verified, source)))
      await checkGroups(context, verified, source, check)
      await checkCapacity(context, verified, source, check)
      await checkSecurity(context, verified, source, check)
      return skipOddItems(link, mode === 'attach' ? null : previous, check)
    })
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    throw new LinkError('conflict', unreadableSource(error))
  } finally {
    session.close()
  }
}

/**
 * Turns the errors of single topics and groups into warnings, so that the source's users cannot block a link. What looks
 * like an operator's mistake stays an error, unless the `previous` link has selected the same name.
 */
function skipOddItems(link: Link, previous: Link | null, { obstacles, ...check }: Findings): LinkCheck {
  const failed = new Set(check.problems.filter(isError).map(({ type, name }) => `${type} ${name}`))
  const topics = check.topics.filter(({ name }) => !failed.has(`topic ${name}`))
  const problems = [...obstacles, ...check.problems].map((problem, index) => {
    const { type, message } = problem
    if (type === 'link' || !isError(problem)) return problem
    const name = problem.name.slice(type === 'topic' ? link.prefix.length : 0)
    const isNew =
      previous?.prefix !== link.prefix || !(type === 'topic' ? selectsTopic : selectsGroup)(previous, name)
    const isMistake = index < obstacles.length || topics.length === 0 || link[`${type}s`].includes(name)
    return isNew && isMistake ? problem : warningProblem(type, problem.name, `it is skipped: ${message}`)
  })
  return { ...check, topics, problems }
}

async function checkServices(context: LinkContext, link: Link): Promise<LinkProblem[]> {
  const permissions: Permission[] = [
    ...linkServicePermissions(link.services),
    ...(link.copiesAcls ? [ALTER_CLUSTER] : []),
  ]
  const error =
    link.copiesAcls && !context.owners.isEnforced
      ? 'this cluster has no authorizer, so it cannot use copied ACLs'
      : (ownerDenial(context, link, permissions) ??
        doubleCountError(context, link) ??
        (link.services ? await (await context.services.loadLinks()).probe(link) : null))
  return error === null ? [] : [errorProblem('link', link.name, error)]
}

/** Returns an error if the link would merge the source's count of records that this cluster has counted too. */
function doubleCountError({ metadata: { image } }: LinkContext, link: Link): string | null {
  const stored = linksOf(image)
  const others = stored.filter(({ name }) => name !== link.name)
  const name = link.services?.counters.find(
    (name) =>
      hasBeenSource(image.topics.get(name)?.configs ?? new Map()) &&
      stored.some((other) => selectsLocalName(other, name)) &&
      !isSharedWithSource(stored, 'counters', name) &&
      isSharedWithSource([...others, link], 'counters', name),
  )
  return name === undefined
    ? null
    : `this cluster has counted the mirrored records of ${name}, so sharing its counters with the source would count them twice: pause the link, and delete the topic and its counters first`
}

async function checkTopics(
  context: LinkContext,
  link: Link,
  source: Cluster,
  { topics, problems, obstacles }: Findings,
  attaches: boolean,
): Promise<void> {
  const listed = await listSourceTopics(context, link, source, problems)
  if (listed.length === 0)
    problems.push(
      warningProblem('link', link.name, "no topic matches, or the source's user may describe none"),
    )
  for (const topic of await describeSourceTopics(context, link, source, listed, problems)) {
    const local = context.metadata.image.topics.get(topic.name)
    const action =
      local === undefined ? 'create' : attaches && mirrorOf(local.configs) === null ? 'attach' : 'keep'
    let error: string | null
    try {
      error =
        action === 'attach'
          ? await attachObstacle(context, link, source, topic)
          : topicObstacle(context, link, topic)
    } catch (cause) {
      if (!isKafkaError(cause)) throw cause
      error = cause.message
    }
    error ??= ownerDenial(context, link, servicePermissionsOf(context, topic))
    if (error !== null) obstacles.push(errorProblem('topic', topic.name, error))
    else if (action === 'create' && topic.partitionCount > partitionsLeftOf(context))
      problems.push(errorProblem('topic', topic.name, `its partitions ${NO_PARTITIONS_LEFT}`))
    else topics.push({ ...topic, action, sizeBytes: null })
    problems.push(...configWarningsOf(topic))
  }
  const created = topics.filter(({ action }) => action === 'create')
  const errors = await submitEach(context, created, (chunk) => creationOf(context, link, chunk, true))
  problems.push(...topicErrors(created, errors))
  const deadlineMs = context.environment.monotonicMs() + ITEM_TIMEOUT_MS
  const probes = await mapInChunks(created.slice(0, PROBES_MAX), async (topic) => {
    const leftMs = deadlineMs - context.environment.monotonicMs()
    const late = [warningProblem('topic', topic.name, 'its records could not be checked in time')]
    return leftMs > 0 ? withTimeout(context.environment, leftMs, probeTopic(source, topic), late) : late
  })
  problems.push(...probes.flat())
}

/** Reads the oldest batch of a topic's first partition, to find a missing permission or an old message format. */
async function probeTopic(source: Cluster, { name, sourceName }: DescribedTopic): Promise<LinkProblem[]> {
  try {
    const partition = { topic: sourceName, partition: 0 }
    const [startOffset] = (await offsetsAt(source, [partition], { kind: 'earliest' })).values()
    const header = await readBatchHeader(source, partition, startOffset!)
    if (header === null || batchMagic(header, 0) >= 2) return []
    const message = 'it has records in the message format of Kafka 0.10 or older, which cannot be mirrored'
    return [errorProblem('topic', name, message)]
  } catch (error) {
    if (!isKafkaError(error)) throw error
    const create = error.name.endsWith('AUTHORIZATION_FAILED') ? errorProblem : warningProblem
    return [create('topic', name, `at the source: ${sourceErrorMessage(error)}`)]
  }
}

/** Returns the header of the first batch that ends at or after `offset`, or null if there is none. */
async function readBatchHeader(cluster: Cluster, address: TopicPartition, offset: number) {
  const { bytes } = await fetchPartition(cluster, address, offset, withoutWait(1, 0))
  return bytes.length === 0 ? null : Buffer.concat([bytes], BATCH_HEADER_BYTES)
}

/** Returns why an existing topic cannot become a mirror, or null. Its leaders compare the logs again afterwards. */
async function attachObstacle(
  context: LinkContext,
  link: Link,
  source: Cluster,
  { name, sourceName, partitionCount }: DescribedTopic,
): Promise<string | null> {
  const existing = context.metadata.image.topics.get(name)!
  const { partitions } = existing
  const denial = ownerDenial(context, link, onTopic(name, 'read', 'write', 'alter-configs'))
  if (denial !== null) return denial
  if (partitions.length > partitionCount) return "it has more partitions than the source's topic"
  const partitionsOf = (topic: string) => partitions.map(({ index }) => ({ topic, partition: index }))
  const [sourceStarts, sourceEnds] = await resolveOffsetRanges(source, partitionsOf(sourceName))
  return asOwner(context, link, async (local) => {
    const [starts, ends] = await resolveOffsetRanges(local, partitionsOf(name))
    const errors = await mapInChunks(partitions, async ({ index: partition }) => {
      const end = ends.get(partitionKey(name, partition))!
      const sourceStart = sourceStarts.get(partitionKey(sourceName, partition))!
      const diverged = `partition ${partition} has diverged: the source does not have the same record at offset ${end - 1}; export the extra records and delete the topic, or exclude it`
      if (end > sourceEnds.get(partitionKey(sourceName, partition))!) return diverged
      if (end === starts.get(partitionKey(name, partition))) return null
      if (end < sourceStart)
        return `the source has deleted the records after offset ${end - 1} of partition ${partition}, so this cluster can have the only copy of the earlier ones: export them and delete the topic, or exclude it`
      if (end === sourceStart) return null
      const ours = await readBatchHeader(local, { topic: name, partition }, end - 1)
      const theirs = await readBatchHeader(source, { topic: sourceName, partition }, end - 1)
      if (ours === null || batchRecordCount(ours, 0) === 0) return null
      const isCompacted = context.metadata.topicConfig(existing).isCompacted
      // The source has erased its last batch. The leader compares the others.
      const isGap = theirs === null || batchRecordCount(theirs, 0) === 0 || batchBaseOffset(theirs, 0) >= end
      if (!isCompacted && isGap) return null
      return theirs !== null && isSameBatch(ours, theirs, isCompacted) ? null : diverged
    })
    return errors.find((error) => error !== null) ?? null
  })
}

async function checkGroups(
  context: LinkContext,
  link: Link,
  source: Cluster,
  check: Findings,
): Promise<void> {
  const groups = await listSourceGroups(link, source, check.problems)
  const topics = new Set(check.topics.map(({ name }) => name))
  if (groups.length > PROBES_MAX)
    check.problems.push(
      warningProblem('link', link.name, `only ${PROBES_MAX} of ${groups.length} groups were checked`),
    )
  await mapInChunks(groups.slice(0, PROBES_MAX), async (group) => {
    const result =
      group.type === 'share'
        ? shareGroupWarning(group.groupId)
        : await readGroupOffsets(link, source, group, topics, false)
    if ('severity' in result) return check.problems.push(result)
    if (result.offsets.length === 0) return null
    const denial = ownerDenial(context, link, commitPermissions(result))
    return denial === null
      ? check.groups.push(sanitize(group.groupId))
      : check.obstacles.push(errorProblem('group', group.groupId, denial))
  })
  check.groups.sort()
}

async function checkCapacity(
  context: LinkContext,
  link: Link,
  source: Cluster,
  { topics, problems }: LinkCheck,
): Promise<void> {
  const { image } = context.metadata
  const created = topics.filter(({ action }) => action === 'create')
  const partitionCount = sumBy(created, (topic) => topic.partitionCount)
  if (partitionCount > partitionsLeftOf(context)) {
    problems.push(errorProblem('link', link.name, `${partitionCount} more partitions ${NO_PARTITIONS_LEFT}`))
    return
  }
  const directories = await describeLogDirectories(source).catch(ignoreClientError)
  if (directories === null || directories.length === 0) return
  const sizes = new Map<string, number>()
  for (const { topic, partition, bytes } of directories.flatMap(({ logs }) => logs))
    sizes.set(partitionKey(topic, partition), Math.max(bytes, sizes.get(partitionKey(topic, partition)) ?? 0))
  for (const topic of created) {
    topic.sizeBytes = 0
    for (let index = 0; index < topic.partitionCount; index++)
      topic.sizeBytes += sizes.get(partitionKey(topic.sourceName, index)) ?? 0
  }
  const neededBytes = sumBy(created, ({ sizeBytes }) => sizeBytes!) * Math.min(3, image.brokers.size)
  const local = await asOwner(context, link, (cluster) => describeLogDirectories(cluster, null, [])).catch(
    ignoreClientError,
  )
  const freeBytes = sumBy(local ?? [], ({ usableBytes }) => usableBytes ?? Number.POSITIVE_INFINITY)
  if (local?.length && neededBytes > freeBytes)
    problems.push(
      warningProblem(
        'link',
        link.name,
        `the replicas need about ${neededBytes} bytes of disk space, but only ${freeBytes} are free`,
      ),
    )
}

/** Reports the source's users, quotas and ACLs that clients may depend on, and that the link does not copy. */
async function checkSecurity(
  context: LinkContext,
  link: Link,
  source: Cluster,
  { topics, groups, problems }: LinkCheck,
): Promise<void> {
  const warn = (message: string) => problems.push(warningProblem('link', link.name, message))
  // An empty list also selects all users. Kafka 4.3 never responds to null if it denies the request.
  const users = await describeUsers(source, []).catch(ignoreClientError)
  if (link.login !== undefined || users?.length)
    warn("users and passwords are not copied: create them with 'millrace user create'")
  const quotas = await describeQuotas(source).catch(ignoreClientError)
  if (quotas?.length !== 0)
    warn(
      `client quotas are not copied, and the source ${quotas ? 'has some' : 'did not list them'}: see 'millrace quota set'`,
    )
  const acls = await describeSourceAcls(source).catch(failureOf)
  // Without an error, the source omits what its authorizer denies. No request reveals whether it has omitted anything.
  if (!isKafkaError(acls, 'SECURITY_DISABLED') && link.topics.some((pattern) => pattern.includes('*')))
    warn(
      "the source hides the topics and groups that its user may not describe: make sure that none is missing from 'millrace link check'",
    )
  if (link.copiesAcls) {
    problems.push(...(await checkAcls(context, link, source, { topics, groupIds: groups })))
    warn(
      "super users, and ACLs for the cluster, transactional IDs and future topics, are not copied: add them with 'millrace acl add'",
    )
  } else if (context.owners.isEnforced && Array.isArray(acls) && acls.length > 0)
    warn('the source has ACLs, which are copied only on request')
}
