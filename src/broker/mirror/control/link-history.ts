import { TimeSlice } from '../../../base/time-slice.ts'
import { uuidToString } from '../../../base/uuid.ts'
import type { Link } from '../../../model/broker/link.ts'
import { deletedTopicsOf } from '../../erasure/stored-erasure.ts'
import { selectsLocalName } from '../../metadata/link-selection.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { readLocalAccess } from './acl-plan.ts'
import type { LinkContext } from './link-context.ts'

/** Returns the topics that can have records of a link, also deleted ones in the archive. The IDs are in Kafka's text form. */
export function filledTopicsOf(image: MetadataImage, link: Link): { id: string; name: string }[] {
  const promoted = new Set(link.promotedTopics?.map((name) => link.prefix + name))
  const former = new Set(link.formerTopicIds)
  const live = [...image.topics.values()].map(({ id, name, configs }) => ({
    id: uuidToString(id),
    name,
    isLinked: mirrorOf(configs)?.link === link.name,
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
