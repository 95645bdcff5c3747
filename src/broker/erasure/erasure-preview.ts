import { scanInBackground } from '../../base/background-scan.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { compileWildcardPattern } from '../../base/wildcard-pattern.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import { scannerOf } from '../../gateway/admin/records/record-search.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import type { ErasureTopic } from '../../model/broker/erasure.ts'
import type { PermissionCheck } from '../../model/security/permissions.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { DelayedCopies } from './delayed-copies.ts'
import { deletedTopicsOf } from './stored-erasure.ts'

const PATTERNS_MAX = 100
const PAGE_MS = 1_000
const STALLED_PAUSE_MS = 250

/** Returns the distinct keys of a request. An error names only a key's position. @throws ProblemError */
export function decodeKeys(texts: readonly string[], encoding: 'utf8' | 'base64' | 'hex'): Buffer[] {
  const canonical = texts.map((text) => (encoding === 'hex' ? text.toLowerCase() : text))
  return Array.from(new Set(canonical), (text) => {
    const key = Buffer.from(text, encoding)
    if (key.toString(encoding) === text) return key
    throw httpProblemError(
      'bad-request',
      `key number ${canonical.indexOf(text) + 1} is not valid ${encoding}`,
    )
  })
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

/**
 * Counts the records with the keys for about a second. It reads as the caller, like a record search, so it includes
 * archived records and is subject to the caller's permissions and quotas. The last page of a delay topic
 * also counts its records that remain only as copies.
 * @param cursor Empty at first, then the `next` of the previous page: a topic name, a slash and a scan cursor.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function countMatches(
  cluster: Cluster,
  delayedCopies: DelayedCopies,
  request: Pick<HttpRequest, 'traffic' | 'aborted' | 'isVisible'>,
  topics: readonly string[],
  keys: readonly Buffer[],
  cursor: string,
) {
  const [, first = '', position] = /^([\w.-]+)\/([\d.]*)$/.exec(cursor) ?? []
  if (cursor !== '' && (position === undefined || /\d{16}/.test(position)))
    throw httpProblemError('bad-request', 'cursor must be the next value of the previous page')
  const { environment } = cluster
  const wanted = new Set(keys.map((key) => key.toString('latin1')))
  const lengths = new Set(keys.map(({ length }) => length))
  const scan = scannerOf(cluster, request)
  const endMs = environment.monotonicMs() + PAGE_MS
  const counts: { topic: string; count: number | null; warning: string | null }[] = []
  for (const topic of topics.filter((name) => name >= first)) {
    if (counts.length > 0 && environment.monotonicMs() >= endMs) return { matches: counts, next: `${topic}/` }
    if (!request.isVisible('read', 'topic', topic)) {
      counts.push({ topic, count: null, warning: "counting requires the 'read' permission" })
      continue
    }
    let count = 0
    // A forward scan that returns no record passes each record to the predicate exactly once.
    const matches = ({ key }: ConsumedRecord) => {
      if (key !== null && lengths.has(key.length) && wanted.has(key.toString('latin1'))) count++
      return false
    }
    const from = (topic === first && position) || undefined
    const page = await scan({ topic, direction: 'forward', from, matches, recordsMax: 1 })
    const [offline] = page.unavailable
    const [skipped] = page.skipped
    const unread = skipped && `partition ${skipped.partition}, offset ${skipped.offset}: ${skipped.reason}`
    const warning = offline === undefined ? (unread ?? null) : `partition ${offline} has no leader`
    const copies = page.remainingCount === 0 ? await delayedCopies.count(topic, keys) : null
    const uncounted = copies?.isComplete === false ? 'some long-delayed records were not read' : null
    counts.push({ topic, count: count + (copies?.count ?? 0), warning: warning ?? uncounted })
    if (page.remainingCount === 0) continue
    if (page.next === page.previous) await sleep(environment, STALLED_PAUSE_MS)
    return { matches: counts, next: `${topic}/${page.next}` }
  }
  return { matches: counts, next: null }
}
