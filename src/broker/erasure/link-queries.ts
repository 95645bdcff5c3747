import { createHash } from 'node:crypto'
import { rethrowAssertion } from '../../base/assert.ts'
import { getOrCreate, sumBy } from '../../base/collections.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { uuidToString } from '../../base/uuid.ts'
import { ERASURE_QUERY } from '../../model/broker/erasure.ts'
import { ERASURE_ENTRY_PREFIX, erasureEntries } from '../metadata/erasures.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { endOffsetOf, erasureOf, markErasure, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

const QUERY = new RegExp(`^${ERASURE_QUERY}(list|topic|keys|pending|done) ([\\w./-]{1,100}) (\\w{0,64})$`)
/** A link's report is the config `STATE MIRROR PRINCIPAL` of the request's metadata entry. */
const REPORT = /^(pending|done) (.+)$/
/** The mirrors that can report on one request, and those of them that can have the same principal. */
const MIRRORS_MAX = 16
const MIRRORS_PER_PRINCIPAL_MAX = 4
/** The configs of all requests, above which no further mirror can report. The limits of requests do not count reports. */
const CONFIGS_MAX = 20_000

/** A broker stores one report at a time, so that concurrent ones cannot pass the limits together. */
const reportQueues = new WeakMap<MetadataNode, SerialQueue>()

/** Returns what the links of other clusters have reported about their copies. A link that is down reports nothing. */
export function mirrorCopiesOf({ clusterState }: MetadataImage, id: string): Map<string, 'pending' | 'done'> {
  const states = new Map<string, 'pending' | 'done'>()
  for (const config of clusterState.get(ERASURE_ENTRY_PREFIX + id)?.keys() ?? []) {
    const [, state, name] = REPORT.exec(config) ?? []
    if (name !== undefined && states.get(name) !== 'done') states.set(name, state as 'pending' | 'done')
  }
  return states
}

/**
 * Returns a function that responds to the queries in one DescribeConfigs request, or resolves to null. See
 * `ERASURE_QUERY`. The caller has checked that `principal` may read the topic and `ERASURE_ACL_TOPIC`.
 */
export function linkQueryHandler(metadata: MetadataNode, principal: string) {
  const { image } = metadata
  const all = validErasuresOf(image)
  const user = principal.slice(0, 100).replace(/\p{C}/gu, '?')
  const isFull = sumBy(erasureEntries(image), ([, { size }]) => size) >= CONFIGS_MAX
  const hasSpace = (states: ReadonlyMap<string, unknown>) =>
    !isFull &&
    states.size < MIRRORS_MAX &&
    [...states.keys()].filter((name) => name.slice(name.indexOf(' ') + 1) === user).length <
      MIRRORS_PER_PRINCIPAL_MAX
  return async (topicName: string, query: string): Promise<unknown> => {
    const [, operation, mirror, argument] = QUERY.exec(query) ?? []
    const topicId = image.topics.get(topicName)?.id
    if (operation === undefined || topicId === undefined) return null
    const name = `${mirror} ${user}`
    const covers = (erasure: StoredErasure) =>
      erasure.kind === 'keys' && endOffsetOf(erasure, { topicId, index: 0 }) !== null
    if (operation === 'list') {
      const ids = all.filter(covers).map(({ id }) => id)
      const digest = createHash('sha256').update(ids.join()).digest('hex')
      const requests = (digest === argument ? [] : ids).map((id) => {
        const states = mirrorCopiesOf(image, id)
        const isClosed = states.get(name) === 'done' && erasureOf(image, id)?.completion !== null
        return [id, isClosed ? 'closed' : (states.get(name) ?? (hasSpace(states) ? null : 'done'))]
      })
      return { digest, requests }
    }
    const erasure = erasureOf(image, argument!)
    if (erasure?.kind !== 'keys' || !covers(erasure)) return null
    if (operation === 'keys') return { salt: erasure.salt, hashes: erasure.hashes }
    if (operation === 'topic') return erasure.topics.find(({ id }) => id === uuidToString(topicId))
    await getOrCreate(reportQueues, metadata, () => new SerialQueue()).run(async () => {
      const states = mirrorCopiesOf(image, erasure.id)
      if (states.has(name) ? states.get(name) === 'pending' && operation === 'done' : hasSpace(states))
        await markErasure(metadata, erasure, `${operation} ${name}`, 'true').catch(rethrowAssertion)
    })
    return null
  }
}
