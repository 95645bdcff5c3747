import { getOrCreate } from '../../base/collections.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import type { JsonOf } from '../../endpoint/json-schemas.ts'
import { type Erasure, KEY_HASH_BYTES } from '../../model/broker/erasure.ts'
import { CLUSTER_RESOURCE_NAME } from '../../model/security/access-control.ts'
import { isRetentionHeld } from '../metadata/retention-hold.ts'
import { PENDING_LISTED_MAX, type STATUS } from './erasure-schemas.ts'
import type { Erasures } from './erasures.ts'
import { historyExpiry } from './history-expiry.ts'
import { mirrorReportsOf } from './link-queries.ts'
import type { StoredErasure } from './stored-erasure.ts'

type Viewer = Pick<HttpRequest, 'principal' | 'isVisible'>
type Status = JsonOf<typeof STATUS>
type Described = Erasure & Pick<StoredErasure, 'owner' | 'link' | 'completion' | 'matches'>

export function ownerOf({ principal }: Viewer): string {
  return `User:${principal.name}`
}

export function isOperator({ isVisible }: Viewer): boolean {
  return isVisible('describe', 'cluster', CLUSTER_RESOURCE_NAME)
}

/** Returns whether the caller may know that a request exists. An API key can have fewer topics than its user. */
export function mayView(viewer: Viewer, { owner, topics, followUpOf }: StoredErasure): boolean {
  if (followUpOf !== undefined) return false
  if (isOperator(viewer)) return true
  return owner === ownerOf(viewer) && topics.some(({ name }) => viewer.isVisible('describe', 'topic', name))
}

function visibleTopics(viewer: Viewer, { topics, kind }: Described): string[] {
  const names = [...new Set(topics.map(({ name }) => name))]
  if (kind === 'services' && isOperator(viewer)) return names
  return names.filter((name) => viewer.isVisible('describe', 'topic', name))
}

/** Describes a request without its hashes, and without the topics that the caller may not describe. */
export function summaryOf(viewer: Viewer, erasure: Described) {
  const { id, owner, link = null, createdMs, completion } = erasure
  const keyCount =
    erasure.kind === 'services' ? null : Buffer.byteLength(erasure.hashes, 'base64') / KEY_HASH_BYTES
  const topics = new Set(visibleTopics(viewer, erasure))
  // The totals would reveal something about the other topics.
  const matches = erasure.topics.every(({ name }) => topics.has(name)) ? erasure.matches : undefined
  return {
    id,
    owner,
    link,
    created_at_ms: createdMs,
    completed_at_ms: completion?.completedMs ?? null,
    key_count: keyCount,
    topic_count: topics.size,
    record_count: matches?.recordCount ?? null,
    unmatched_key_count: matches === undefined ? null : keyCount! - matches.keyCount,
    is_count_exact: matches?.isExact ?? false,
  }
}

/** Returns the state of a request's copies, without those of topics that the caller may not describe. */
export async function statusOf(viewer: Viewer, erasure: StoredErasure, erasures: Erasures): Promise<Status> {
  const { copies } = await erasures.progress.collect(erasure)
  const topics = visibleTopics(viewer, erasure)
  const visible = new Set<string | null>([null, ...topics])
  const groups = new Map<string, { kind: string; broker_id: number | null; done: number; pending: number }>()
  const pending: Status['pending'][number][] = []
  for (const { kind, topic, partition, brokerId: broker_id, isDone, reason = null } of copies) {
    if (!visible.has(topic)) continue
    const group = getOrCreate(groups, `${kind} ${broker_id}`, () => ({
      kind,
      broker_id,
      done: 0,
      pending: 0,
    }))
    if (isDone || erasure.completion !== null) group.done++
    else {
      group.pending++
      if (pending.length < PENDING_LISTED_MAX) pending.push({ kind, broker_id, topic, partition, reason })
    }
  }
  return {
    ...summaryOf(viewer, erasure),
    topics,
    copies: [...groups.values()].sort((a, b) => a.kind.localeCompare(b.kind) || a.broker_id! - b.broker_id!),
    pending,
    other_copies: [
      ...historyCopies(erasure, erasures),
      ...reportedMirrors(viewer, erasure, erasures),
      ...otherCopies(erasure),
    ],
    removed_disks: (erasure.completion?.removedDisks ?? []).map(({ brokerId, directoryId }) => ({
      broker_id: brokerId,
      directory_id: directoryId,
    })),
  }
}

function historyCopies(erasure: StoredErasure, { context }: Erasures): Status['other_copies'] {
  const remedy = isRetentionHeld(context.metadata.image)
    ? "run 'millrace cluster release-retention'"
    : 'set its retention.ms'
  return historyExpiry(context.metadata, erasure).map(({ topic, expiresMs }) => ({
    kind: 'history',
    name: topic,
    // The date is an estimate from the current configs, so it does not prove the deletion.
    state: expiresMs !== null && expiresMs < context.environment.wallMs() ? 'unknown' : 'pending',
    expires_at_ms: expiresMs,
    hint: expiresMs === null ? remedy : null,
  }))
}

/** A link may mirror only topics that the caller must not know about, so only operators see its report. */
function reportedMirrors(
  viewer: Viewer,
  { id }: StoredErasure,
  { context }: Erasures,
): Status['other_copies'] {
  const reports = isOperator(viewer) ? mirrorReportsOf(context.metadata.image, id) : []
  return reports.map(({ clusterId, link, user, state }) => ({
    kind: 'mirror',
    name: `${clusterId}/${link} ${user}`,
    state,
    expires_at_ms: null,
    hint: null,
  }))
}

/** The cluster has no list of its backups, standbys and mirrors, so it can only name the command that checks them. */
function otherCopies({ id, kind }: StoredErasure): Status['other_copies'] {
  const backups = `after the next backup, run 'millrace backup erasures REPOSITORY --id ${id}'`
  const mirrors =
    kind === 'services'
      ? "run 'millrace erase --services' on each linked cluster"
      : `run 'millrace erase list' on each, and look for an ID that starts with ${id.slice(0, 16)}`
  const unknown = { state: 'unknown', expires_at_ms: null } as const
  return [
    { kind: 'backup', name: 'backups and standbys', ...unknown, hint: backups },
    { kind: 'mirror', name: 'linked clusters', ...unknown, hint: mirrors },
  ]
}
