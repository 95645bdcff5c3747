import { getOrCreate } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import {
  booleanValue,
  boundedString,
  integerInRange,
  listOf,
  objectOf,
  oneOf,
  optional,
  type PeerSchema,
  tupleOf,
} from '../../base/peer-schemas.ts'
import type { AcceptedGaps, Link, LinkServices, OffsetRange } from '../../model/broker/link.ts'
import type { ScopeRule } from '../../model/security/access-control.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { MetadataImage } from './metadata-image.ts'

/** The config of a `link` resource that holds the `Link` as JSON. */
export const LINK_DEFINITION = 'definition'

type Configs = ReadonlyMap<string, string>
type Links = Pick<MetadataImage, 'links'>

/** The size limit of a stored link also limits its fields. The HTTP API has the limits for users. */
const SIZE_MAX = 256 * 1024
const TEXT = boundedString(SIZE_MAX)
const TEXTS = listOf(TEXT, SIZE_MAX)
const OFFSET = integerInRange(0)
const RANGES = listOf(tupleOf<OffsetRange>(OFFSET, OFFSET), SIZE_MAX)
// A type or operation from a later release matches no request.
const RULE = objectOf({ type: TEXT, pattern: oneOf('literal', 'prefixed'), name: TEXT, operation: TEXT })

/** The fields that determine which names belong to a link. */
const SELECTION = {
  sourceClusterId: TEXT,
  topics: TEXTS,
  excludedTopics: optional(TEXTS),
  promotedTopics: optional(TEXTS),
  formerTopicIds: optional(TEXTS),
  inheritedTopicIds: optional(TEXTS),
  isPromoted: optional(booleanValue),
  prefix: TEXT,
}

const isLink = objectOf<Link>({
  ...SELECTION,
  name: TEXT,
  bootstrap: TEXTS,
  tls: optional(objectOf({ ca: optional(TEXT), cert: optional(TEXT), key: optional(TEXT) })) as PeerSchema<
    Link['tls']
  >,
  login: optional(
    objectOf({ mechanism: oneOf('plain', 'scram-sha-256', 'scram-sha-512'), username: TEXT, password: TEXT }),
  ),
  groups: TEXTS,
  excludedGroups: optional(TEXTS),
  acceptedGaps: optional(
    listOf(objectOf<AcceptedGaps>({ topicId: TEXT, partition: OFFSET, ranges: RANGES }), SIZE_MAX),
  ),
  copiesAcls: booleanValue,
  bytesPerSecondMax: optional((value): value is number => typeof value === 'number' && value > 0),
  isPaused: booleanValue,
  pausedByRestore: optional(oneOf(true)),
  services: optional(objectOf<LinkServices>({ urls: TEXTS, counters: TEXTS, limits: TEXTS })),
  owner: optional(
    objectOf<Owner>({
      name: TEXT,
      clientHost: TEXT,
      scope: optional(listOf(RULE as PeerSchema<ScopeRule>, SIZE_MAX)),
      accountId: optional(TEXT),
    }),
  ),
})

/** The configs of a link are immutable, so its value keeps its identity until it changes. */
const entries = new WeakMap<Configs, { readonly link: Link; readonly isValid: boolean }>()

function entryOf(name: string, configs: Configs) {
  return getOrCreate(entries, configs, () => {
    const json = tryOrNull((): unknown => JSON.parse(configs.get(LINK_DEFINITION) ?? ''))
    // Only a failover may store the stand-in of an invalid link, which has no address.
    if (isLink(json) && json.name === name && (json.bootstrap.length > 0 || isFailedOver(json)))
      return { link: json, isValid: true }
    return { link: standInFor(name, Object(json)), isValid: false }
  })
}

function isFailedOver({ isPromoted, promotedTopics = [], isPaused }: Link): boolean {
  return isPromoted === true || (promotedTopics.length > 0 && isPaused)
}

function standInFor(name: string, json: Readonly<Record<string, unknown>>): Link {
  const selection = Object.entries(SELECTION).flatMap(([field, isValid]) =>
    json[field] !== undefined && isValid(json[field]) ? [[field, json[field]]] : [],
  )
  const empty = { sourceClusterId: '', topics: [], prefix: '', groups: [], bootstrap: [] }
  return { ...empty, ...Object.fromEntries(selection), name, copiesAcls: false, isPaused: true }
}

/**
 * Returns a stored link, or null if there is none with this name. It takes constant time, and never throws.
 *
 * An invalid link is not absent. It reads as a paused link without an address, credentials or services, which keeps
 * the valid parts of its topic selection. It thus copies nothing, and can be replaced, failed over or removed.
 */
export function linkOf({ links }: Links, name: string): Link | null {
  const configs = links.get(name)
  return configs === undefined ? null : entryOf(name, configs).link
}

/** Returns the names of the links that do not match the schema. A defect, another release or a forged backup wrote them. */
export function invalidLinkNames({ links }: Links): string[] {
  return [...links].flatMap(([name, configs]) => (entryOf(name, configs).isValid ? [] : name))
}

/** Returns an error message if a change would leave an invalid link. A link without configs is removed. */
export function validateStoredLink(name: string, configs: Configs): string | null {
  // The caller may still change `configs`, so the cache gets a copy.
  return configs.size === 0 || entryOf(name, new Map(configs)).isValid
    ? null
    : `The definition of link ${name} does not match its schema: replace it with all of its settings`
}
