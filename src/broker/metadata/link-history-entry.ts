import { boundedString, type Infer, listOf, objectOf } from '../../base/peer-schemas.ts'
import { ClusterEntryType } from './cluster-entry.ts'

/** The entry of `MetadataImage.clusterState` with what links have done to local topics. It outlives the links. */
export const LINK_HISTORY_ENTRY = 'link-history'

const ITEMS_MAX = 100_000
/** Local topic IDs in Kafka's text form. */
const isTopicIds = listOf(boundedString(22), ITEMS_MAX)

const isLinkHistory = objectOf({
  /** The topics that can have records of a deleted link. */
  deletedLinks: listOf(
    objectOf({ name: boundedString(1_000), sourceClusterId: boundedString(1_000), topicIds: isTopicIds }),
    ITEMS_MAX,
  ),
  /** The topics that existed before a link attached them. */
  attachedIds: isTopicIds,
})
export type LinkHistory = Infer<typeof isLinkHistory>

export const LINK_HISTORY = new ClusterEntryType<LinkHistory>({
  name: LINK_HISTORY_ENTRY,
  label: 'history of links',
  parse: (json) => (isLinkHistory(json) ? json : null),
})
