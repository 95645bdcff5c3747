import { getOrCreate } from '../../base/collections.ts'
import { compileWildcardPattern } from '../../base/wildcard-pattern.ts'
import type { Link, LinkedService } from '../../model/broker/link.ts'
import { mirrorOf } from '../options/mirror-configs.ts'
import { isReservedTopic } from './internal-topics.ts'
import { linkOf } from './links.ts'
import type { MetadataImage } from './metadata-image.ts'

const looksInternal = (name: string) => name.startsWith('__')

/** One request of any client can have thousands of names, so the patterns of a link are compiled only once. */
const compiledPatterns = new WeakMap<readonly string[], ReturnType<typeof compileWildcardPattern>[]>()

/** Returns whether a name matches any of the patterns, in which `*` matches any characters. */
function matchesAny(patterns: readonly string[], name: string): boolean {
  const compiled = getOrCreate(compiledPatterns, patterns, () => patterns.map(compileWildcardPattern))
  return compiled.some((match) => match(name) !== null)
}

/** Returns whether a link's patterns match a topic of the source, even an internal one. */
export function matchesTopic(link: Link, sourceName: string): boolean {
  return matchesAny(link.topics, sourceName) && !matchesAny(link.excludedTopics ?? [], sourceName)
}

/** Returns whether a link selects a topic of the source. A name that starts with `__` needs a pattern that does too. */
export function selectsTopic(link: Link, sourceName: string): boolean {
  const names = [sourceName, link.prefix + sourceName]
  if (names.some(isReservedTopic) || !matchesTopic(link, sourceName)) return false
  return !names.some(looksInternal) || matchesAny(link.topics.filter(looksInternal), sourceName)
}

/** Returns whether a link selects the source topic whose mirror would have this name. */
export function selectsLocalName(link: Link, name: string): boolean {
  return name.startsWith(link.prefix) && selectsTopic(link, name.slice(link.prefix.length))
}

/** Returns whether a link copies the offsets of a group. */
export function selectsGroup({ groups, excludedGroups = [] }: Link, groupId: string): boolean {
  return matchesAny(groups, groupId) && !matchesAny(excludedGroups, groupId)
}

/** Returns whether a link mirrors a local topic, or selects it. That lasts beyond a promotion, until the link is deleted. */
export function hasLink(image: Pick<MetadataImage, 'links' | 'topics'>, name: string): boolean {
  const topic = image.topics.get(name)
  if (topic !== undefined && mirrorOf(topic.configs) !== null) return true
  return linksOf(image).some((link) => selectsLocalName(link, name))
}

export function linksOf(image: Pick<MetadataImage, 'links'>): Link[] {
  return Array.from(image.links.keys(), (name) => linkOf(image, name)!)
}

/** Returns whether a link shares a service's resource with the cluster from which a link copies the topic of that name. */
export function isSharedWithSource(links: readonly Link[], service: LinkedService, name: string): boolean {
  return links.some(
    ({ services, sourceClusterId }) =>
      services?.[service].includes(name) &&
      links.some(
        (link) => link.sourceClusterId === sourceClusterId && link.prefix === '' && selectsTopic(link, name),
      ),
  )
}

/** Returns whether a service consumes the records that a link has copied to a topic, given `readsMirroredUnlessSharedAs`. */
export function consumesMirrored(
  image: Pick<MetadataImage, 'links'>,
  sharedAs: LinkedService | undefined,
  topic: string,
): boolean {
  return sharedAs !== undefined && !isSharedWithSource(linksOf(image), sharedAs, topic)
}

/** Returns the link that would create a mirror with this name if its source had the topic, or null if there is none. */
export function reservingLinkOf(image: Pick<MetadataImage, 'links'>, name: string): string | null {
  for (const linkName of image.links.keys()) {
    const link = linkOf(image, linkName)!
    const sourceName = name.slice(link.prefix.length)
    const isPromoted = link.isPromoted || link.promotedTopics?.includes(sourceName)
    if (!isPromoted && selectsLocalName(link, name)) return linkName
  }
  return null
}
