import { inOrder, type Page } from '../../base/first-names.ts'
import type { HttpRequest } from '../../base/http-route.ts'
import type { Int64 } from '../../base/int64.ts'
import { ownershipFields } from '../../base/owner.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { SourceEnd, SourceTopic, SourceTopics } from '../../machine/system/source-topics.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import type { Change, Changed } from './changes.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from './counter-command.ts'
import type { Count } from './counter-event.ts'
import { MACHINE_KEYS, machineKeyOf } from './counter-name.ts'
import { decidedChanges } from './decided-changes.ts'
import { joinedPage, type ListedNamespace } from './namespaces/namespace-page.ts'

type ReplyOf<Member extends string> = Extract<CounterReply, Readonly<Record<Member, unknown>>>

/** The counters of all machines, for whoever serves them. */
export class Counters {
  readonly #port: RoutePort<CounterCommand, CounterReply, CounterQuery>

  constructor(port: RoutePort<CounterCommand, CounterReply, CounterQuery>) {
    this.#port = port
  }

  /**
   * Has changes decided, each by the machine that owns its counter. Resolves, when they are durable, to what came of each, in their
   * order. Where a machine refuses, the changes of others may have happened; under an Idempotency-Key they can all be asked for again.
   */
  async change(
    namespace: string,
    changes: readonly Change[],
    request: HttpRequest | null,
  ): Promise<readonly Changed[] | Refused> {
    const indexesOf = new Map<string, number[]>()
    for (const [index, { name }] of changes.entries()) {
      const key = machineKeyOf(namespace, name)
      const known = indexesOf.get(key)
      if (known === undefined) indexesOf.set(key, [index])
      else known.push(index)
    }
    const all: Changed[] = []
    const replies = await Promise.all(
      [...indexesOf].map(async ([key, indexes]) => {
        const own = indexes.map((index) => changes[index]!)
        const changed = await decidedChanges(this.#port, key, namespace, own, request)
        for (const [at, index] of indexes.entries()) all[index] = changed[at] as Changed
        return changed.find(isRefused)
      }),
    )
    return replies.find((refused) => refused !== undefined) ?? all
  }

  /** The value of a counter, the sum of what was added in a window of this length (null: of none), and a sketch. */
  async value(
    namespace: string,
    name: string,
    lengthS: number | null = null,
    more: Pick<CounterQuery, 'sketch' | 'sinceS'> = {},
  ): Promise<CounterValue | Refused> {
    if (await this.#port.isUnused()) return { value: null, offsets: null, window: null }
    const found = this.#port.sourceTopics?.find(namespace) ?? null
    const source = found && { topicId: found.topicId, partitionCount: found.partitionCount }
    const query: CounterQuery = { namespace, name, source, lengthS, ...more }
    return (await this.#port.query(machineKeyOf(namespace, name), query)) as CounterValue | Refused
  }

  /** Has sums kept by time for a counter from now on. */
  async keepTimes(namespace: string, name: string): Promise<ReplyOf<'isTimed'> | Refused> {
    const reply = await this.#port.submit(
      machineKeyOf(namespace, name),
      { kind: 'time', namespace, name },
      null,
    )
    return reply as ReplyOf<'isTimed'> | Refused
  }

  /** Waits until the owner of a counter has taken all that its topic has now. False: it takes too long. */
  async catchUp(namespace: string, name: string): Promise<boolean | Refused> {
    const topics = this.#port.sourceTopics
    const source = topics?.find(namespace) ?? null
    if (topics === null || source === null) return true
    const standings = await this.#standings(topics, source, [])
    if (standings === null) return { refused: 'not-leader' }
    const ends = standings.map(({ endOffset }) => endOffset)
    const command: CounterCommand = { kind: 'catch-up', topicId: source.topicId, ends }
    const reply = await this.#port.submit(machineKeyOf(namespace, name), command, null)
    return isRefused(reply) ? reply : !(reply as ReplyOf<'isBehind'>).isBehind
  }

  /** The members of an answer that say how far its topic is counted; of another namespace none. `offsets`: see `CounterValue`. */
  async standing(namespace: string, offsets: readonly number[] | null): Promise<object> {
    if (offsets === null) return {}
    const source = this.#port.sourceTopics?.find(namespace)
    const ownership = ownershipFields(source?.owner, source?.denial)
    return { as_of_offset: offsets, lag_ms: await this.#lagMs(namespace, offsets), ...ownership }
  }

  /** The age of the oldest record of its topic that is not counted yet, ms; null: it is not known. */
  async #lagMs(namespace: string, offsets: readonly number[]): Promise<number | null> {
    const topics = this.#port.sourceTopics
    const source = topics?.find(namespace) ?? null
    const standings = topics && source && (await this.#standings(topics, source, offsets))
    return standings === null ? null : Math.max(0, ...standings.map(({ lagMs }) => lagMs))
  }

  async #standings(
    topics: SourceTopics,
    { topicId, partitionCount }: SourceTopic,
    offsets: readonly number[],
  ): Promise<readonly SourceEnd[] | null> {
    const asked = Array.from({ length: partitionCount }, (_, partition) =>
      topics.endOf({ topicId, partition }, offsets[partition] ?? Number.MAX_SAFE_INTEGER),
    )
    const standings = (await Promise.all(asked)).filter((standing) => standing !== null)
    return standings.length === partitionCount ? standings : null
  }

  /** The value as it is in a second. */
  async valueSoon(namespace: string, name: string): Promise<Int64 | null | Refused> {
    const reply = await this.#port.submit(
      machineKeyOf(namespace, name),
      { kind: 'watch', namespace, name },
      null,
    )
    return isRefused(reply) ? reply : (reply as ReplyOf<'value'>).value
  }

  /** The first namespaces of which there are counters or settings. */
  async namespaces(page: Page, { principal }: HttpRequest): Promise<readonly ListedNamespace[] | Refused> {
    if (await this.#port.isUnused()) return []
    const replies = await Promise.all(
      MACHINE_KEYS.map((key) => this.#port.submit(key, { kind: 'namespaces', page }, { principal })),
    )
    const pages: (readonly ListedNamespace[])[] = []
    for (const reply of replies) {
      if (isRefused(reply)) return reply
      pages.push((reply as ReplyOf<'namespaces'>).namespaces)
    }
    return joinedPage(pages, page)
  }

  /** The first `limit` counters behind `after` whose names begin with `prefix`, in the order of their names. */
  async page(
    namespace: string,
    prefix: string,
    after: string,
    limit: number,
    request?: HttpRequest,
  ): Promise<readonly Count[] | Refused> {
    if (await this.#port.isUnused()) return []
    const found: Count[] = []
    const page = { prefix, after, limit }
    const origin = request === undefined ? null : { principal: request.principal }
    // One after the other: each looks at all of its names.
    for (const key of MACHINE_KEYS) {
      const reply = await this.#port.submit(key, { kind: 'page', namespace, page }, origin)
      if (isRefused(reply)) return reply
      found.push(...(reply as ReplyOf<'counts'>).counts)
    }
    return found.sort(([one], [other]) => inOrder(one, other)).slice(0, limit)
  }
}
