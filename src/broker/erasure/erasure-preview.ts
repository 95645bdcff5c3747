import { scanInBackground } from '../../base/background-scan.ts'
import type { Environment } from '../../base/environment.ts'
import { compileWildcardPattern } from '../../base/wildcard-pattern.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import type { ErasureTopic } from '../../model/broker/erasure.ts'
import { decodeKey, type KeyEncoding } from '../../model/formats/key-encoding.ts'
import type { PermissionCheck } from '../../model/security/permissions.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { deletedTopicsOf } from './stored-erasure.ts'

const PATTERNS_MAX = 100

/** Returns the distinct keys of a request. An error names only a key's position. @throws ProblemError */
export function decodeKeys(texts: readonly string[], encoding: KeyEncoding): Buffer[] {
  const keys = texts.map((text, index) => {
    const key = decodeKey(text, encoding)
    if (key === null)
      throw httpProblemError('bad-request', `key number ${index + 1} is not valid ${encoding}`)
    return [key.toString('latin1'), key] as const
  })
  return [...new Map(keys).values()]
}

/**
 * Returns the user topics that match an entry and that the caller may delete, sorted by name. `denied` has the matching
 * names that the caller may only describe. `deleted` has those that remain only in the archive. Other topics have no
 * effect on the result.
 * @throws ProblemError if an entry selects no topic, because a typo must not shrink an erasure unnoticed
 */
export async function selectTopics(
  { image }: MetadataNode,
  environment: Environment,
  isVisible: PermissionCheck,
  entries: readonly string[] = ['*'],
): Promise<{ covered: TopicImage[]; deleted: ErasureTopic[]; denied: string[] }> {
  const all = new Set(entries)
  const unused = new Set(entries)
  const patterns = [...all].filter((entry) => entry.includes('*'))
  if (patterns.length > PATTERNS_MAX)
    throw httpProblemError('bad-request', `topics can have at most ${PATTERNS_MAX} patterns`)
  const matchers = patterns.map(compileWildcardPattern)
  const covered: TopicImage[] = []
  const denied: string[] = []
  const deleted: ErasureTopic[] = []
  const topics = [...image.topics.keys()].sort().map((name) => image.topics.get(name)!)
  await scanInBackground(
    environment,
    [...topics.filter(({ internal }) => !internal), ...deletedTopicsOf(image)],
    (topic) => {
      const { name } = topic
      const matching = patterns.filter((_, index) => matchers[index]!(name) !== null)
      if (matching.length === 0 && !all.has(name)) return
      if (isVisible('delete', 'topic', name)) {
        if ('endOffsets' in topic) deleted.push(topic)
        else covered.push(topic)
        for (const entry of [name, ...matching]) unused.delete(entry)
      } else if (!('endOffsets' in topic) && isVisible('describe', 'topic', name)) denied.push(name)
    },
  )
  const [missing] = unused
  if (missing === undefined) return { covered, deleted, denied }
  throw httpProblemError(
    'unknown-topic',
    `${missing} matches no topic that you may erase: you need the 'delete' permission, and internal topics are excluded`,
  )
}
