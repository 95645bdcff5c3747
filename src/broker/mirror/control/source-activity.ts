import { chunksOf, getOrCreate, groupBy, sumBy } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { fetchPartition, withoutWait } from '../../../kafka-client/consume/fetch-request.ts'
import { offsetsAt } from '../../../kafka-client/consume/offset-lookup.ts'
import { partitionKey, type TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { Link } from '../../../model/broker/link.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  batchIsControl,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerId,
} from '../../../protocol/record-batch.ts'
import type { GroupOffsets } from './group-sync.ts'
import { type LinkAccess, mapInChunks } from './link-context.ts'
import { errorProblem, isError, type LinkProblem, warningProblem } from './link-problem.ts'

/** Earlier writes and commits do not show how often a client is active. */
const HISTORY_MS = 600_000
/** The longest wait for a slow client. It is below the default timeout of `link promote`. */
const WAIT_MS_MAX = 90_000
const TAIL_OFFSETS_MAX = 500
const TAIL_BYTES_MAX = 256 * 1024
const PARTITIONS_PER_READ_MAX = 100
const COMMITS_MAX = 8

/** A batch of the source. Producers without idempotence share the ID -1. */
interface Write {
  readonly producerId: number
  readonly atMs: number
}

/** When a client was last active, and the pause that it has made repeatedly before. */
interface Cadence {
  readonly lastMs: number
  readonly pauseMs: number
}

/** By local topic, the sum of a group's offsets, or null while it has members, and the monotonic times of its changes. */
type Commits = Map<string, { readonly sum: number | null; readonly timesMs: readonly number[] }>

function cadenceOf(timesMs: readonly number[]): Cadence {
  const sorted = timesMs.toSorted((a, b) => a - b)
  const pauses = sorted.slice(1).map((atMs, index) => atMs - sorted[index]!)
  // The longest pause can be a single event, such as a deployment.
  return { lastMs: sorted.at(-1) ?? Number.NEGATIVE_INFINITY, pauseMs: pauses.sort((a, b) => b - a)[1] ?? 0 }
}

/** A client counts as stopped after twice its usual pause. Returns an error while a promotion waits for that. */
function cadenceProblem(type: 'topic' | 'group', name: string, pauseMs: number, idleMs: number) {
  if (idleMs >= 2 * pauseMs) return null
  const seconds = (ms: number) => `${Math.ceil(ms / 1000)} s`
  const client = type === 'topic' ? 'a producer has written to it' : 'a consumer has committed offsets'
  const finding = `${client} at the source with pauses of ${seconds(pauseMs)}, last ${seconds(idleMs)} ago`
  const waitMs = Math.min(2 * pauseMs, WAIT_MS_MAX)
  return idleMs < waitMs
    ? errorProblem(type, name, `${finding}: stop it, and wait until it has been idle for ${seconds(waitMs)}`)
    : warningProblem(type, name, `${finding}: make sure that it has stopped, and run 'millrace link verify'`)
}

/**
 * Detects the clients of a source that are active less often than once per quiet period. The timestamps of the latest
 * batches show that for producers. For consumers that commit without joining their group, the link's rounds do.
 */
export class SourceActivity {
  readonly #environment: Environment
  /** By source topic, the sum of the source's end offsets, the monotonic time when it was first seen, and the producers. */
  #topics = new Map<string, { end: number; seenMs: number; cadences: readonly Cadence[] }>()
  readonly #commits = new Map<string, Commits>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  retainOnly(groupIds: ReadonlySet<string>): void {
    for (const groupId of this.#commits.keys()) if (!groupIds.has(groupId)) this.#commits.delete(groupId)
  }

  /** Records the offsets that a round has read. The commits of members do not count, because their absence is visible. */
  observe({ groupId, offsets, hasMembers }: GroupOffsets): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [topic, entries] of groupBy(offsets, ({ topic }) => topic)) {
      const topics = getOrCreate(this.#commits, groupId, (): Commits => new Map())
      const sum = hasMembers ? null : sumBy(entries, ({ offset }) => offset)
      const last = topics.get(topic)
      if (sum === null || last?.sum === null) topics.set(topic, { sum, timesMs: [] })
      else if (last?.sum !== sum)
        topics.set(topic, { sum, timesMs: [...(last?.timesMs ?? []), nowMs].slice(-COMMITS_MAX) })
    }
  }

  /** Returns a problem for each group whose offsets in these local topics may still move. */
  consumerProblems(topics: ReadonlySet<string>, quietMs: number): LinkProblem[] {
    const nowMs = this.#environment.monotonicMs()
    return [...this.#commits].flatMap(([groupId, commits]) => {
      const times = [...commits].flatMap(([topic, { timesMs }]) => (topics.has(topic) ? timesMs : []))
      const { lastMs, pauseMs } = cadenceOf(times.filter((atMs) => nowMs - atMs < HISTORY_MS))
      if (nowMs - lastMs >= quietMs) return cadenceProblem('group', groupId, pauseMs, nowMs - lastMs) ?? []
      return errorProblem('group', groupId, 'its offsets at the source have just moved: stop its consumers')
    })
  }

  /**
   * Resolves to a problem for each topic whose producers may only be pausing. Reads a topic again only if it has grown.
   * @param ends The source's end offsets of `partitions`, by `partitionKey`.
   */
  async producerProblems(
    link: Link,
    access: LinkAccess,
    partitions: readonly TopicPartition[],
    ends: ReadonlyMap<string, number>,
  ): Promise<LinkProblem[]> {
    const environment = this.#environment
    const endOf = ({ topic, partition }: TopicPartition) => ends.get(partitionKey(topic, partition))!
    const byTopic = groupBy(partitions, ({ topic }) => topic)
    const topicEnds = new Map(Array.from(byTopic, ([topic, list]) => [topic, sumBy(list, endOf)]))
    const known = new Map([...this.#topics].filter(([topic, { end }]) => end === topicEnds.get(topic)))
    const writes = new Map<string, Write[]>()
    const unknown = partitions.filter(({ topic }) => !known.has(topic))
    const since = { kind: 'timestamp', timestampMs: Math.max(0, environment.wallMs() - HISTORY_MS) } as const
    for (const chunk of chunksOf(unknown, PARTITIONS_PER_READ_MAX))
      await access.read(link, async (source) => {
        const starts = await offsetsAt(source, chunk, since)
        await mapInChunks(chunk, async (address) => {
          const start = starts.get(partitionKey(address.topic, address.partition))!
          const tail = await readTail(source, address, start, endOf(address))
          getOrCreate(writes, address.topic, () => []).push(...tail)
        })
      })
    for (const [topic, all] of writes) {
      // A busy producer must not hide a slow one, and a script gets a new producer ID for each run.
      const clients = [all, ...groupBy(all, ({ producerId }) => producerId).values()]
      const cadences = clients.map((list) => cadenceOf(list.map(({ atMs }) => atMs)))
      known.set(topic, { end: topicEnds.get(topic)!, seenMs: environment.monotonicMs(), cadences })
    }
    this.#topics = known
    return [...known].flatMap(([topic, { seenMs, cadences }]) => {
      const problems = cadences.flatMap(({ lastMs, pauseMs }) => {
        // A producer's clock can be ahead.
        const idleMs = Math.max(environment.wallMs() - lastMs, environment.monotonicMs() - seenMs)
        return cadenceProblem('topic', link.prefix + topic, pauseMs, idleMs) ?? []
      })
      return problems.find(isError) ?? problems.slice(0, 1)
    })
  }
}

/** Reads the last batches between two offsets, as many as one response holds. */
async function readTail(source: Cluster, address: TopicPartition, start: number, end: number) {
  const read = async (from: number) => {
    const { bytes } = await fetchPartition(source, address, from, withoutWait(TAIL_BYTES_MAX, 0))
    const writes: Write[] = []
    let count = 0
    for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length && writes.length < TAIL_OFFSETS_MAX; ) {
      if (!batchIsControl(bytes, at))
        writes.push({ producerId: batchProducerId(bytes, at), atMs: batchMaxTimestamp(bytes, at) })
      count = batchNextOffset(bytes, at) - from
      at += Math.max(BATCH_HEADER_BYTES, batchBytes(bytes, at))
    }
    return { writes, count }
  }
  if (start >= end) return []
  const from = Math.max(start, end - TAIL_OFFSETS_MAX)
  const { writes, count } = await read(from)
  return count > 0 && from + count < end ? (await read(end - count)).writes : writes
}
