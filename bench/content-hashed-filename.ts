import { createHash } from 'node:crypto'

/** Appends a hash of `content` to a file name, for use as a cache key. */
export function hashedName(name: string, content: Buffer): string {
  return `${name}-${createHash('sha256').update(content).digest('hex').slice(0, 12)}`
}
