import { type Uuid, uuidToString } from '../../../base/uuid.ts'
import type { Link } from '../../../model/broker/link.ts'
import { ACL_WILDCARD } from '../../../security/acl/acl-binding.ts'
import { selectsGroup, selectsLocalName } from '../../metadata/link-selection.ts'
import type { LocalAccess, Target } from './acl-plan.ts'
import type { MirrorTopic } from './link-context.ts'
import { type SourceAccess, TEXT_LENGTH_MAX } from './source-acls.ts'

/** A topic that a link selects, by its local name and its name at the source. */
export type SelectedTopic = { readonly name: string; readonly sourceName: string }

/** The topics and groups that a round has found at the source. */
export interface Selection {
  readonly topics: readonly SelectedTopic[]
  readonly groupIds: readonly string[]
  /** Set for the last round before a promotion. */
  readonly isFinal?: boolean
  /** Set if `topics` exist, and are about to become mirrors. */
  readonly attaches?: boolean
}

/** By local name: the topics of this cluster, the link's mirrors, and the source's topics after its ACLs were read. */
interface Topics {
  readonly local: ReadonlyMap<string, { readonly id: Uuid }>
  readonly mirrors: readonly MirrorTopic[]
  readonly listed: readonly { readonly name: string; readonly topicId: string }[]
}

/** Yields the topics and groups whose copies a link manages now, each with its state. It has no I/O. */
export function* targetsOf(
  link: Link,
  { local, mirrors, listed }: Topics,
  source: SourceAccess,
  { copies }: LocalAccess,
  selection: Selection,
): Iterable<Target> {
  const topicIds = new Map(listed.map(({ name, topicId }) => [name, topicId]))
  const promoted = new Set(link.promotedTopics?.map((name) => link.prefix + name))
  const inherited = new Set(link.inheritedTopicIds)
  const topics = new Map<string, Target>()
  const add = (name: string, sourceName: string, state: Target['state']) => {
    // The ACLs of a topic are the operator's from the decision to promote it, also while it is being sealed.
    if (!promoted.has(name) && !topics.has(name)) topics.set(name, { type: 'topic', name, sourceName, state })
  }
  for (const { name, mirror } of mirrors)
    if (mirror.phase === 'mirroring')
      add(name, mirror.topic, topicIds.get(name) === mirror.topicId ? 'following' : 'orphaned')
  for (const { name, sourceName } of selection.topics)
    if (selection.attaches || !local.has(name))
      add(name, sourceName, local.has(name) ? 'following' : 'planned')
  // Otherwise, a local topic that takes the name of a deleted mirror would be open to the source's users.
  for (const name of copies.topic.keys()) {
    const id = local.get(name)?.id
    // No user can create a topic with a selected name, so such a topic was promoted or waits to be attached.
    const isKept =
      id !== undefined && (link.isPromoted || selectsLocalName(link, name) || inherited.has(uuidToString(id)))
    if (!isKept) add(name, name, 'dropped')
  }
  yield* topics.values()
  const named = source.acls.flatMap(({ type, pattern, name }) =>
    type === 'group' && pattern === 'literal' ? name : [],
  )
  // The groups that have copies come first, so that new ones cannot take their share of the limit.
  for (const name of new Set([...copies.group.keys(), ...selection.groupIds, ...named]))
    yield { type: 'group', name, sourceName: name, state: copiesGroup(link, name) ? 'following' : 'dropped' }
}

/** Returns whether a link copies the ACLs of a group. */
export function copiesGroup(link: Link, name: string): boolean {
  // A literal ACL for the name * would apply to all groups.
  if (name === ACL_WILDCARD || name === '' || name.length > TEXT_LENGTH_MAX) return false
  return selectsGroup(link, name)
}
