import type { Link } from '../../model/broker/link.ts'
import type { MetadataImage } from './metadata-image.ts'

/** The config of a `link` resource that holds the `Link` as JSON. */
export const LINK_DEFINITION = 'definition'

/** Returns a stored link, or null if there is none with this name. */
export function linkOf({ links }: Pick<MetadataImage, 'links'>, name: string): Link | null {
  const definition = links.get(name)?.get(LINK_DEFINITION)
  return definition === undefined ? null : (JSON.parse(definition) as Link)
}
