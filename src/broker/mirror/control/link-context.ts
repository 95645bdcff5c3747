import { chunksOf } from '../../../base/collections.ts'
import type { ErrorBoundary } from '../../../base/error-boundary.ts'
import type { AdminBackend } from '../../../gateway/admin/admin-backend.ts'
import { openCallerCluster } from '../../../gateway/admin/caller-cluster.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  LINK_CLIENT_ID,
  type Link,
  type MirrorPartitionStatus,
  type MirrorSource,
} from '../../../model/broker/link.ts'
import { ALLOW_ALL_AUTHORIZER, type Operation } from '../../../model/security/access-control.ts'
import {
  createPermissionCheck,
  type Permission,
  permissionDeniedMessage,
} from '../../../model/security/permissions.ts'
import { findMissingServicePermission } from '../../../model/security/service-permissions.ts'
import { errorName } from '../../../protocol/error-codes.ts'
import type { BrokerSecurity } from '../../auth/broker-security.ts'
import { callerOf } from '../../auth/owner-authorizer.ts'
import { LINK_DEFINITION, linkOf } from '../../metadata/links.ts'
import {
  alterConfigsCommand,
  type ItemOutcome,
  type MetadataCommand,
} from '../../metadata/metadata-command.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import type { HostedServices } from '../../service-host/hosted-services.ts'
import type { LazyMirrors } from '../lazy-mirrors.ts'
import type { MirrorDependencies } from '../mirror-dependencies.ts'
import { LinkError, type LinkProblem, topicErrors } from './link-problem.ts'

/** The broker components that the control of links uses. */
export interface LinkContext extends MirrorDependencies {
  readonly options: BrokerOptions
  readonly errorBoundary: ErrorBoundary
  readonly security: BrokerSecurity
  readonly mirrors: LazyMirrors
  readonly services: HostedServices
  loadAdminBackend(): Promise<AdminBackend>
}

/** The access of a `LinkSync` to its source and to the local metadata. */
export interface LinkAccess {
  read<Result>(link: Link, read: (source: Cluster) => Promise<Result>): Promise<Result>
  change<Result>(link: Link, change: () => Promise<Result>): Promise<Result>
}

/** A local topic that a link writes. */
export type MirrorTopic = TopicImage & { readonly mirror: MirrorSource }

/** The events of a metadata command must fit in one batch. */
const ITEMS_PER_COMMAND_MAX = 100

/** @throws LinkError if the link does not exist */
export function storedLink({ metadata }: LinkContext, name: string): Link {
  const link = linkOf(metadata.image, name)
  if (link === null) throw new LinkError('not-found', `link ${name} does not exist`)
  return link
}

/** Returns the mirror topics of a link, sorted by name. */
export function mirrorTopicsOf({ metadata }: LinkContext, link: string): MirrorTopic[] {
  const topics: MirrorTopic[] = []
  for (const topic of metadata.image.topics.values()) {
    const mirror = mirrorOf(topic.configs)
    if (mirror?.link === link) topics.push({ ...topic, mirror })
  }
  return topics.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Returns the status of every partition of these mirror topics, from its leader. */
export async function partitionStatusOf(
  { mirrors }: LinkContext,
  topics: readonly { readonly name: string }[],
): Promise<MirrorPartitionStatus[]> {
  return (await mirrors.load()).status(topics.map(({ name }) => name))
}

/**
 * Returns how far back a failover now could lose acknowledged records, or null if that is unknown.
 * @param coveredAgeMs The age of `LinkSync.coveredMs`. The source can have created a topic or partition since.
 */
export function linkLagMs(
  parts: readonly Pick<MirrorPartitionStatus, 'lagMs'>[],
  coveredAgeMs: number | null,
): number | null {
  return parts.reduce(
    (max, { lagMs }) => (max === null || lagMs === null ? null : Math.max(max, lagMs)),
    coveredAgeMs,
  )
}

/** Whether a mirror stays stopped until an operator acts. */
export function isStoppedForGood({ state }: Pick<MirrorPartitionStatus, 'state'>): boolean {
  return state === 'diverged' || state === 'overtaken'
}

export function onTopic(name: string, ...operations: readonly Operation[]): Permission[] {
  return operations.map((operation) => ({ operation, type: 'topic', name }))
}

/** Returns why the owner of a link does not have all of these permissions now, or null if it has them. */
export function ownerDenial(
  { owners, metadata }: LinkContext,
  { owner }: Link,
  permissions: readonly Permission[],
): string | null {
  const denial = owners.check(owner, permissions)
  if (denial !== null || owners.isEnforced) return denial
  // The scope of an API key also applies without an authorizer.
  const caller = callerOf(owner)
  const isInScope = createPermissionCheck(ALLOW_ALL_AUTHORIZER, caller)
  const missing = findMissingServicePermission(
    permissions,
    (name) => metadata.image.topics.has(name),
    isInScope,
  )
  return missing && `the owner lacks a permission: ${permissionDeniedMessage(caller, missing)}`
}

/** Runs `work` with a Kafka client of the local cluster that has the permissions of the link's owner. */
export async function asOwner<Result>(
  context: LinkContext,
  link: Link,
  work: (local: Cluster) => Promise<Result>,
): Promise<Result> {
  const done = new AbortController()
  try {
    const sender = { ...callerOf(link.owner), aborted: done.signal }
    return await work(
      await openCallerCluster(await context.loadAdminBackend(), sender, 'read', LINK_CLIENT_ID),
    )
  } finally {
    done.abort()
  }
}

/** Audits a change that a link makes with the permissions of its owner. */
export function auditAsOwner(
  { security }: LinkContext,
  { owner }: Link,
  api: string,
  names: readonly string[],
): void {
  if (names.length > 0) security.audit?.recordChange({ ...callerOf(owner), listenerName: 'LINK' }, api, names)
}

/**
 * Executes metadata commands for `items`, and resolves to the error message, or null, of each. Commands are never
 * forwarded, so a deposed controller changes nothing.
 * @throws LinkError if this broker cannot change the metadata now
 */
export async function submitEach<Item>(
  { metadata }: LinkContext,
  items: readonly Item[],
  commandOf: (items: readonly Item[]) => MetadataCommand,
): Promise<(string | null)[]> {
  const errors: (string | null)[] = []
  for (const chunk of chunksOf(items, ITEMS_PER_COMMAND_MAX)) {
    const result = await metadata.submitLocal(commandOf(chunk))
    if (result === null || 'rejected' in result)
      throw new LinkError('unavailable', 'the cluster metadata is temporarily read-only: try again')
    const outcome = result.outcome as { topics?: ItemOutcome[]; alterations?: ItemOutcome[] }
    for (const { errorCode, message } of outcome.topics ?? outcome.alterations!)
      errors.push(errorCode === 0 ? null : (message ?? errorName(errorCode)))
  }
  return errors
}

/** Stores or deletes a link. Call it from a task of `LinkSync.changes`. @throws LinkError */
export async function storeLink(context: LinkContext, name: string, link: Link | null): Promise<void> {
  const changes =
    link === null ? [] : [{ name: LINK_DEFINITION, operation: 'set', value: JSON.stringify(link) } as const]
  const alterations = [{ resource: 'link', name, replace: true, changes } as const]
  const [error] = await submitEach(context, alterations, alterConfigsCommand)
  if (error !== null) throw new LinkError('conflict', `cannot store link ${name}: ${error}`)
  await context.metadata.waitForPropagation()
}

/** Attaches topics to a link, changes their phase, or makes them writable. Resolves to the failures. */
export async function changeMirrors(
  context: LinkContext,
  changes: readonly {
    readonly name: string
    readonly from: MirrorSource | null
    readonly to: MirrorSource | null
  }[],
): Promise<LinkProblem[]> {
  const errors = await submitEach(context, changes, (chunk) =>
    alterConfigsCommand(
      chunk.map(({ name, ...mirror }) => ({ resource: 'topic', name, replace: false, changes: [], mirror })),
    ),
  )
  return topicErrors(changes, errors)
}

/** Maps items with a bounded number of concurrent requests, which hides most of the round trips to a source. */
export async function mapInChunks<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  // No request may outlive a failure, because the caller's turn in a queue ends with it.
  for (const chunk of chunksOf(items, 25))
    for (const result of await Promise.allSettled(chunk.map(map))) {
      if (result.status === 'rejected') throw result.reason
      results.push(result.value)
    }
  return results
}

/** Returns the items that round number `round` handles, if one round handles at most `size`. */
export function windowOf<Item>(items: readonly Item[], round: number, size: number): readonly Item[] {
  const start = (round % Math.max(1, Math.ceil(items.length / size))) * size
  return items.slice(start, start + size)
}
