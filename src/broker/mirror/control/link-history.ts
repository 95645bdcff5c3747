import { isSameJson } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { uuidToString } from '../../../base/uuid.ts'
import type { Link } from '../../../model/broker/link.ts'
import { deletedTopicsOf } from '../../erasure/stored-erasure.ts'
import { InvalidEntryError } from '../../metadata/cluster-entry.ts'
import { EntryWriteError, updateEntry } from '../../metadata/cluster-entry-writes.ts'
import { LINK_HISTORY, LINK_HISTORY_ENTRY, type LinkHistory } from '../../metadata/link-history-entry.ts'
import { selectsLocalName } from '../../metadata/link-selection.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { readLocalAccess } from './acl-plan.ts'
import type { LinkContext } from './link-context.ts'
import { LinkError } from './link-problem.ts'

const NO_HISTORY: LinkHistory = { deletedLinks: [], attachedIds: [] }

/** @throws LinkError if the stored history is invalid */
export function linkHistoryOf(image: MetadataImage): LinkHistory {
  if (LINK_HISTORY.isInvalid(image, LINK_HISTORY_ENTRY))
    throw new LinkError('conflict', LINK_HISTORY.invalidError(LINK_HISTORY_ENTRY).message)
  return LINK_HISTORY.read(image, LINK_HISTORY_ENTRY) ?? NO_HISTORY
}

/** Returns the topics that can have records of a link, also deleted ones in the archive. The IDs are in Kafka's text form. */
export function filledTopicsOf(image: MetadataImage, link: Link): { id: string; name: string }[] {
  const promoted = new Set(link.promotedTopics?.map((name) => link.prefix + name))
  // A standby that replaces the source has a new cluster ID, so the link's name counts too.
  const predecessors = linkHistoryOf(image).deletedLinks.filter(
    ({ name, sourceClusterId }) => sourceClusterId === link.sourceClusterId || name === link.name,
  )
  const former = new Set([
    ...(link.formerTopicIds ?? []),
    ...predecessors.flatMap(({ topicIds }) => topicIds),
  ])
  const live = [...image.topics.values()].map(({ id, name, configs }) => ({
    id: uuidToString(id),
    name,
    isLinked:
      mirrorOf(configs)?.link === link.name || (link.isPromoted === true && selectsLocalName(link, name)),
  }))
  // The metadata does not show whether a deleted topic was a mirror.
  const deleted = deletedTopicsOf(image).map(({ id, name }) => ({
    id,
    name,
    isLinked: selectsLocalName(link, name),
  }))
  return [...live, ...deleted].filter(
    ({ id, name, isLinked }) => isLinked || promoted.has(name) || former.has(id),
  )
}

/**
 * Resolves to a new definition of a link, with the IDs of the topics that have a past with it and that its patterns
 * do not show. Call it from a task of `LinkSync.changes`, so that no mirror is created meanwhile.
 */
export async function withHistory(context: LinkContext, link: Link, previous: Link | null): Promise<Link> {
  const { copies } = await new TimeSlice(context.environment).run(
    readLocalAccess(context.security.tables, link),
  )
  const { image } = context.metadata
  const unselectedIds = (topics: readonly { id: string; name: string }[]) =>
    topics.filter(({ name }) => !selectsLocalName(link, name)).map(({ id }) => id)
  const withCopies = [...image.topics.values()]
    .filter(({ name }) => copies.topic.has(name))
    .map(({ id, name }) => ({ id: uuidToString(id), name }))
  const formerTopicIds = unselectedIds(previous === null ? [] : filledTopicsOf(image, previous))
  const inheritedTopicIds =
    previous?.sourceClusterId === link.sourceClusterId
      ? (previous.inheritedTopicIds ?? [])
      : unselectedIds(withCopies)
  return { ...link, formerTopicIds, inheritedTopicIds }
}

/** Stores the topics that a link has filled, for its successors. Call it before the link is deleted. @throws LinkError */
export function rememberDeletedLink(context: LinkContext, link: Link): Promise<void> {
  const { name, sourceClusterId } = link
  const topicIds = filledTopicsOf(context.metadata.image, link).map(({ id }) => id)
  return updateHistory(context, (history) => ({
    ...history,
    // `topicIds` includes the topics of the entry that it replaces.
    deletedLinks: [
      ...history.deletedLinks.filter(
        (other) => other.name !== name || other.sourceClusterId !== sourceClusterId,
      ),
      { name, sourceClusterId, topicIds },
    ],
  }))
}

/** Stores that these topics have records from before their link. Call it before they become mirrors. @throws LinkError */
export function rememberAttached(context: LinkContext, names: readonly string[]): Promise<void> {
  const ids = names.flatMap((name) => context.metadata.image.topics.get(name)?.id ?? []).map(uuidToString)
  return updateHistory(context, (history) => ({
    ...history,
    attachedIds: [...new Set([...history.attachedIds, ...ids])],
  }))
}

/** Applies `change`, and drops the topics that have no records left, so that the history stays bounded. */
async function updateHistory(
  { metadata }: LinkContext,
  change: (history: LinkHistory) => LinkHistory,
): Promise<void> {
  const { image } = metadata
  const update = (stored: LinkHistory | null) => {
    const known = new Set([
      ...Array.from(image.topicsById.keys(), uuidToString),
      ...deletedTopicsOf(image).map(({ id }) => id),
    ])
    const { deletedLinks, attachedIds } = change(stored ?? NO_HISTORY)
    const next = {
      deletedLinks: deletedLinks
        .map((link) => ({ ...link, topicIds: link.topicIds.filter((id) => known.has(id)) }))
        .filter(({ topicIds }) => topicIds.length > 0),
      attachedIds: attachedIds.filter((id) => known.has(id)),
    }
    return isSameJson(next, stored ?? NO_HISTORY) ? stored : next
  }
  await updateEntry(LINK_HISTORY, metadata, LINK_HISTORY_ENTRY, update).catch((error: unknown) => {
    if (error instanceof EntryWriteError && error.kind === 'unavailable')
      throw new LinkError('unavailable', error.message)
    throw error instanceof EntryWriteError || error instanceof InvalidEntryError
      ? new LinkError('conflict', error.message)
      : error
  })
}
