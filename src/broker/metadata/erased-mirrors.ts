import { mirrorOf } from '../options/mirror-configs.ts'
import { ERASURES } from './erasure-entry.ts'
import { reservingLinkOf } from './link-selection.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataImage } from './metadata-image.ts'

/** An entry of `MetadataImage.clusterState` with this prefix names a mirror whose records must not be copied again. */
export const ERASED_MIRROR_PREFIX = 'erased-mirror:'

/**
 * Returns the events that mark the mirrors which a removed erasure request has covered. A link applies the kept requests to
 * the records that it copies again, but cannot apply a removed one. The source has applied those that a link has copied.
 */
export function planErasedMirrors(events: readonly MetadataEvent[], image: MetadataImage): MetadataEvent[] {
  const names = new Set<string>()
  for (const event of events) {
    if (event.kind !== 'configs-changed' || event.resource !== 'cluster' || !ERASURES.hasName(event.name))
      continue
    const isRemoved =
      event.changes.filter(([, value]) => value === null).length === image.clusterState.get(event.name)?.size
    const erasure =
      isRemoved && !ERASURES.isInvalid(image, event.name) ? ERASURES.read(image, event.name) : null
    if (erasure?.kind !== 'keys' || erasure.link !== undefined) continue
    for (const { name, endOffsets } of erasure.topics) {
      const topic = image.topics.get(name)
      const isMirror = topic ? mirrorOf(topic.configs) !== null : reservingLinkOf(image, name) !== null
      if (isMirror && endOffsets.some((end) => end > 0) && !isErasedMirror(image, name)) names.add(name)
    }
  }
  return Array.from(names, (name) => ({
    kind: 'configs-changed',
    resource: 'cluster',
    name: ERASED_MIRROR_PREFIX + name,
    changes: [['erased', 'true']],
  }))
}

/** Returns whether a new copy of a mirror could bring back records that were erased only in this cluster. */
export function isErasedMirror(
  { clusterState }: Pick<MetadataImage, 'clusterState'>,
  topic: string,
): boolean {
  return clusterState.has(ERASED_MIRROR_PREFIX + topic)
}

/** Explains why a link does not copy such a topic again. */
export function erasedMirrorMessage(link: string, topic: string): string {
  return `a new copy could undo an erasure in this cluster, whose request is no longer kept: erase the keys at the source too, and run 'millrace link repair ${link} --topics ${topic} --copy-again --erased-at-source'`
}
