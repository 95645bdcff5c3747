import { xxhash32 } from '../../protocol/compression-xxhash32.ts'
import { NO_TAG, TAG_MAX, tagOfProducer } from '../../protocol/producer-id-tag.ts'
import { ANONYMOUS } from './access-control.ts'

/** Returns the tag in a user's producer IDs. One pair of users in 1,023 has the same tag. */
export function tagOfUser(user = ANONYMOUS.name): number {
  if (user === ANONYMOUS.name) return NO_TAG
  const name = Buffer.from(user)
  return 1 + ((xxhash32(name, 0, name.length) >>> 0) % TAG_MAX)
}

/** Returns whether an authenticated user sent a producer ID that counts towards another user's share. */
export function hasForeignTag(producerId: number, user: string): boolean {
  const tag = tagOfProducer(producerId)
  return tag > NO_TAG && user !== ANONYMOUS.name && tag !== tagOfUser(user)
}
