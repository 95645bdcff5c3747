import { chunksOf, groupBy } from '../../../base/collections.ts'
import type { Int64 } from '../../../base/int64.ts'
import { compareStrings, type PageRequest } from '../../../base/page-collector.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { SLOT_KEY } from '../../../endpoint/idempotency-key.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { SourceEnd, SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import type { CommandOrigin } from '../../../state-machine/service/service-port.ts'
import { counterMachineKey } from '../counter-name.ts'
import { type CounterChange, type CounterChangeResult, isIncrement } from '../state/counter-change-batch.ts'
import type {
  CounterCommand,
  CounterPort,
  CounterQuery,
  CounterValue,
  ReplyWith,
} from '../state/counter-command.ts'
import type { CounterEntry } from '../state/counter-event.ts'
import { mergeNamespacePages, type NamespaceSummary } from '../state/namespace-pagination.ts'

/** The number of commands that one request may have pending. */
const CONCURRENT_COMMANDS_MAX = 128

/**
 * Routes counter operations from the HTTP handlers to the state machines that own the counters, and combines
 * the replies.
 */
export class CounterRouter {
  readonly #port: CounterPort

  constructor(port: CounterPort) {
    this.#port = port
  }

  /**
   * Sends each operation to the state machine that owns its counter. Resolves to the results in request
   * order, once they are durable. If one state machine rejects the request, others may still have applied
   * their operations. With an Idempotency-Key, the entire request is safe to retry.
   */
  async change(
    namespace: string,
    changes: readonly CounterChange[],
    request: CommandOrigin | null,
  ): Promise<readonly CounterChangeResult[] | Rejected> {
    // A caller's key applies to each counter separately, so its effect does not depend on the partitioning.
    const isPerCounter = request?.idempotency !== undefined && !SLOT_KEY.test(request.idempotency.key)
    const indexesByRoute = groupBy(changes.keys(), (index) => {
      const key = counterMachineKey(namespace, changes[index]!.name)
      return isPerCounter ? key : this.#port.partitionOf(key)
    })
    const results: CounterChangeResult[] = []
    for (const routes of chunksOf([...indexesByRoute], CONCURRENT_COMMANDS_MAX)) {
      const rejections = await Promise.all(
        routes.map(async ([route, indexes]) => {
          const own = indexes.map((index) => changes[index]!)
          const origin = isPerCounter ? originForCounter(request, own) : request
          const reply = await this.#port.submit(route, { kind: 'change', namespace, changes: own }, origin)
          if (isRejected(reply)) return reply
          const { changed } = reply as ReplyWith<'changed'>
          for (const [position, index] of indexes.entries()) results[index] = changed[position]!
          return null
        }),
      )
      for (const rejection of rejections) if (rejection !== null) return rejection
    }
    return results
  }

  /**
   * Reads a counter's value, optionally with a sketch and the sum of its increments in the last `windowS`
   * seconds.
   */
  async value(
    namespace: string,
    name: string,
    windowS: number | null = null,
    options: Pick<CounterQuery, 'sketch' | 'sinceS' | 'historyS'> = {},
  ): Promise<CounterValue | Rejected> {
    if (await this.#port.isUnused()) return { value: null, offsets: null, window: null }
    const found = this.#port.sourceTopics?.find(namespace) ?? null
    const source = found && { topicId: found.topicId, partitionCount: found.partitionCount }
    const query: CounterQuery = { namespace, name, source, windowS, ...options }
    return (await this.#port.query(counterMachineKey(namespace, name), query)) as CounterValue | Rejected
  }

  /** Starts tracking time-window sums for a counter. */
  async trackWindows(namespace: string, name: string): Promise<ReplyWith<'hasWindows'> | Rejected> {
    return this.#submit<'hasWindows'>(namespace, name, { kind: 'track-windows', namespace, name })
  }

  /**
   * Waits until the counter reflects all records currently in its source topic. Resolves to false on timeout.
   */
  async catchUp(namespace: string, name: string): Promise<boolean | Rejected> {
    // Stale metadata can lack the topic, its config or some of its partitions.
    if ((await this.#port.sourceTopics?.passBarrier()) === false) return { rejected: 'not-leader' }
    const source = this.#port.sourceTopics?.find(namespace)
    if (!source) return true
    const sourceEnds = await this.#fetchSourceEnds(source, [])
    if (sourceEnds === null) return { rejected: 'not-leader' }
    const endOffsets = sourceEnds.map(({ endOffset }) => endOffset)
    const command: CounterCommand = { kind: 'catch-up', topicId: source.topicId, endOffsets }
    const reply = await this.#submit<'isBehind'>(namespace, name, command)
    return isRejected(reply) ? reply : !reply.isBehind
  }

  /**
   * Returns the HTTP response fields that report how far the namespace's source topic has been counted.
   * Returns no fields if `offsets` is null, which means that there is no source topic.
   */
  async progressFields(namespace: string, offsets: readonly number[] | null) {
    if (offsets === null) return {}
    const source = this.#port.sourceTopics?.find(namespace)
    const sourceEnds = source && (await this.#fetchSourceEnds(source, offsets))
    // The age of the oldest uncounted record.
    const lagMs = sourceEnds ? Math.max(0, ...sourceEnds.map((end) => end.lagMs)) : null
    return { as_of_offset: offsets, lag_ms: lagMs, ...ownershipFields(source?.owner, source?.denial) }
  }

  async #fetchSourceEnds(
    { topicId, partitionCount }: SourceTopic,
    offsets: readonly number[],
  ): Promise<readonly SourceEnd[] | null> {
    const requests = Array.from({ length: partitionCount }, (_, partition) =>
      this.#port.sourceTopics!.endOf({ topicId, partition }, offsets[partition] ?? Number.MAX_SAFE_INTEGER),
    )
    const sourceEnds = (await Promise.all(requests)).filter((sourceEnd) => sourceEnd !== null)
    return sourceEnds.length === partitionCount ? sourceEnds : null
  }

  /** Waits one second, then returns the counter's value, or null if the counter does not exist. */
  async pollValue(namespace: string, name: string): Promise<Int64 | null | Rejected> {
    const reply = await this.#submit<'value'>(namespace, name, { kind: 'watch', namespace, name })
    return isRejected(reply) ? reply : reply.value
  }

  /** Submits a command, whose reply has the field `Member`, to the state machine that owns a counter. */
  #submit<Member extends string>(namespace: string, name: string, command: CounterCommand) {
    const reply = this.#port.submit(counterMachineKey(namespace, name), command, null)
    return reply as Promise<ReplyWith<Member> | Rejected>
  }

  /** Lists a page of the namespaces that have counters or settings. */
  async namespaces(
    page: PageRequest,
    { principal }: HttpRequest,
  ): Promise<readonly NamespaceSummary[] | Rejected> {
    if (await this.#port.isUnused()) return []
    const replies = await Promise.all(
      this.#port.allPartitions.map((key) =>
        this.#port.submit(key, { kind: 'namespaces', page }, { principal }),
      ),
    )
    return replies.find(isRejected) ?? mergeNamespacePages(replies as ReplyWith<'namespaces'>[], page)
  }

  /** Lists up to `limit` counters whose names start with `prefix` and sort after `after`, in name order. */
  async page(
    namespace: string,
    prefix: string,
    after: string,
    limit: number,
    request?: HttpRequest,
  ): Promise<readonly CounterEntry[] | Rejected> {
    if (await this.#port.isUnused()) return []
    const found: CounterEntry[] = []
    const page = { prefix, after, limit }
    const origin = request === undefined ? null : { principal: request.principal }
    for (const key of this.#port.allPartitions) {
      const reply = await this.#port.submit(key, { kind: 'page', namespace, page }, origin)
      if (isRejected(reply)) return reply
      found.push(...(reply as ReplyWith<'counts'>).counts)
    }
    return found.sort(([a], [b]) => compareStrings(a, b)).slice(0, limit)
  }
}

/** Identifies the increments of one counter by their amounts, so that a retry may batch them differently. */
function originForCounter(origin: CommandOrigin, changes: readonly CounterChange[]): CommandOrigin {
  if (!changes.every(isIncrement)) return origin
  const { principal, fence, idempotency } = origin
  const requestHash = changes.map(({ by }) => by).join()
  return { principal, idempotency: { key: idempotency!.key, requestHash }, ...(fence && { fence }) }
}
