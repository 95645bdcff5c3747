import { groupBy, sumBy } from '../../../base/collections.ts'
import type { Link, LinkServiceStatus } from '../../../model/broker/link.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import type { PermissionCheck } from '../../../model/security/permissions.ts'
import { invalidLinkNames } from '../../metadata/links.ts'
import { isFullyFenced } from '../../metadata/write-fence.ts'
import type { LinkClient } from './link-client.ts'
import {
  isStoppedForGood,
  type LinkContext,
  linkLagMs,
  type MirrorTopic,
  mirrorTopicsOf,
  partitionStatusOf,
} from './link-context.ts'
import { errorProblem, isError, LinkError, sanitize, visibleProblems } from './link-problem.ts'
import { PARTITION_STATES } from './link-schemas.ts'

interface Lag {
  readonly lag_records: number | null
  readonly lag_seconds: number | null
}

/** Returns the lag of a whole, which is unknown if that of any part is. */
function totalLag(parts: readonly Lag[]): Lag {
  return {
    lag_records: parts.some(({ lag_records }) => lag_records === null)
      ? null
      : sumBy(parts, ({ lag_records }) => lag_records!),
    lag_seconds: parts.some(({ lag_seconds }) => lag_seconds === null)
      ? null
      : parts.reduce((max, { lag_seconds }) => Math.max(max, lag_seconds!), 0),
  }
}

/** Returns the HTTP form of the status of mirror topics. */
async function describeMirrorTopics(context: LinkContext, topics: readonly MirrorTopic[]) {
  const statuses = groupBy(await partitionStatusOf(context, topics), ({ topic }) => topic)
  return topics.flatMap(({ name, mirror }) => {
    const partitions = statuses
      .get(name)
      ?.map(({ partition, state, error, endOffset, sourceEndOffset, lagMs, doubt, skippedCount }) => ({
        partition,
        state,
        error: error && sanitize(error),
        end_offset: endOffset,
        source_end_offset: sourceEndOffset,
        lag_records:
          endOffset === null || sourceEndOffset === null ? null : Math.max(0, sourceEndOffset - endOffset),
        lag_seconds: lagMs === null ? null : lagMs / 1000,
        is_verified: doubt === null && !isStoppedForGood({ state }),
        skipped_records: skippedCount,
      }))
    if (partitions === undefined) return []
    const state = PARTITION_STATES.find((candidate) => partitions.some(({ state }) => state === candidate))!
    return { name, source_topic: mirror.topic, state, ...totalLag(partitions), partitions }
  })
}

function describeService({ service, name, ageMs, error }: LinkServiceStatus, isVisible: PermissionCheck) {
  // An error can name a counter.
  const isHidden = service === 'counters' && !isVisible('read', 'counter', name)
  return {
    service,
    name,
    sync_age_seconds: ageMs === null ? null : ageMs / 1000,
    error: error && sanitize(isHidden ? error.replace(/(merge) counter .*/s, '$1 a counter') : error),
  }
}

/** Returns the HTTP form of a link, which has no secrets. */
export async function describeLink(client: LinkClient, link: Link, isVisible: PermissionCheck) {
  const { context } = client
  const { name, tls, login } = link
  const startMs = context.environment.monotonicMs()
  const report = await client.call('report', { name }).catch((error: unknown) => {
    if (!(error instanceof LinkError)) throw error
    return { problems: [errorProblem('link', name, error.message)], syncAgeMs: null, coveredAgeMs: null }
  })
  const mirrors = mirrorTopicsOf(context, name)
  const topics = await describeMirrorTopics(context, mirrors)
  const fenced = isFullyFenced(context.metadata.image) && !link.isPromoted
  const problems = [
    ...(fenced ? [errorProblem('link', name, 'this cluster is fenced')] : []),
    ...(invalidLinkNames(context.metadata.image).includes(name)
      ? [errorProblem('link', name, 'its stored definition is invalid: replace it with all of its settings')]
      : []),
    ...report.problems,
  ]
  const services = (await context.services.links?.status(name)) ?? []
  const has = (state: string) => topics.some((topic) => topic.state === state)
  const isStarting =
    (link.topics.length > 0 && report.syncAgeMs === null) || services.some(({ ageMs }) => ageMs === null)
  const lags = topics.map(({ lag_seconds: seconds }) => ({ lagMs: seconds && seconds * 1000 }))
  const lagMs = link.isPromoted ? null : linkLagMs(lags, report.coveredAgeMs)
  const states = [
    ['promoting', mirrors.some(({ mirror }) => link.isPromoted || mirror.phase === 'sealing')],
    ['promoted', link.isPromoted],
    ['paused', link.isPaused],
    ['stopped', topics.some(isStoppedForGood)],
    [
      'degraded',
      has('unavailable') || problems.some(isError) || services.some(({ error }) => error !== null),
    ],
    ['starting', has('starting') || isStarting],
  ] as const
  return {
    name,
    bootstrap: link.bootstrap,
    source_cluster_id: link.sourceClusterId,
    tls: tls && { ca: tls.ca, cert: tls.cert },
    login: login && { mechanism: login.mechanism, username: login.username },
    topics: link.topics,
    exclude_topics: link.excludedTopics ?? [],
    prefix: link.prefix,
    groups: link.groups,
    exclude_groups: link.excludedGroups ?? [],
    copy_acls: link.copiesAcls,
    bytes_per_second_max: link.bytesPerSecondMax,
    services: link.services,
    services_status: link.services && services.map((status) => describeService(status, isVisible)),
    ...ownershipFields(link.owner),
    state: states.find(([, applies]) => applies)?.[0] ?? ('mirroring' as const),
    topic_count: topics.length,
    lag_records: topics.length === 0 ? null : totalLag(topics).lag_records,
    // The parts have aged while they were collected.
    lag_seconds:
      lagMs === null ? null : Math.ceil(lagMs + context.environment.monotonicMs() - startMs) / 1000,
    sync_age_seconds: report.syncAgeMs === null ? null : Math.round(report.syncAgeMs) / 1000,
    problems: visibleProblems(link.isPromoted ? [] : problems, isVisible),
    mirror_topics: topics.filter((topic) => isVisible('describe', 'topic', topic.name)),
  }
}
