import { chunksOf } from '../../../base/collections.ts'
import {
  anyValue,
  booleanValue,
  boundedString,
  either,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  optional,
  type PeerSchema,
  printablePeerMessage,
  tupleOf,
} from '../../../base/peer-schemas.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { LinkedResource, LinkHandler } from '../../../state-machine/service/linked-resource.ts'
import { COUNTER_NAME } from '../counter-increment.ts'
import { validateCounterName } from '../counter-name.ts'
import { type ChangesPage, isCursor, type SharedCounter } from '../http/changes-route.ts'
import { CounterRouter } from '../http/counter-router.ts'
import { changeErrorMessage } from '../http/counter-routes.ts'
import type { CounterPort } from '../state/counter-command.ts'
import type { ContributionMerge } from '../state/multi-cluster/contribution-changes.ts'
import { CONTRIBUTIONS_MAX, type Contribution, LOCAL_ORIGIN } from '../state/multi-cluster/contributions.ts'

const TIMEOUT_MS = 5_000
/** The delay before a full pass retries the counters that could not be merged. */
const RETRY_MS = 10_000
/** The merges in one command, which take a few milliseconds even if each has a dense sketch. */
const MERGES_MAX = 40
const COUNTERS_MAX = 10_000

const matching =
  (pattern: RegExp): PeerSchema<string> =>
  (value): value is string =>
    typeof value === 'string' && pattern.test(value)
const isAmount = either(integerInRange(0), matching(/^[1-9]\d{15,39}$/))
const TOTALS = { up: isAmount, down: isAmount }
const isContribution = objectOf<Contribution>({
  ...TOTALS,
  epoch: integerInRange(0),
  cleared: optional(objectOf(TOTALS)),
  timeline: optional(integerInRange(1)),
})
const isCounter = objectOf<SharedCounter>({
  name: matching(COUNTER_NAME),
  // The sender's own restores add contributions beyond the limit.
  parts: listOf(tupleOf(matching(/^[\w-]{1,64}$/), isContribution), 2 * CONTRIBUTIONS_MAX),
  resetCount: integerInRange(0, 2 ** 48),
  // A full-precision sketch has at most 12 KB, in units of 4 bytes.
  uniques: (value): value is string =>
    boundedString(16_384)(value) && Buffer.from(value, 'base64').length % 4 === 0,
})

/** Counters are validated one by one. An honest cluster can pass on an invalid one, which must not stop the others. */
type Page = Omit<ChangesPage, 'counters'> & { readonly counters: readonly unknown[] }
const isPage = objectOf<Page & { readonly lineage: readonly string[] }>({
  counters: listOf(anyValue, COUNTERS_MAX),
  cursor: isCursor,
  hasMore: booleanValue,
  error: nullOr(boundedString(1_000)),
  lineage: listOf(boundedString(100), Number.POSITIVE_INFINITY),
})

/** The progress of one link in one namespace. It is not stored: merging everything again is harmless. */
interface Progress {
  cursor: readonly string[]
  /** Why a counter could not be merged in the current pass or, until that is complete, in the previous one. */
  error: string | null
  /** The monotonic time of the next full pass, or null if nothing has failed in the current one. */
  retryAtMs: number | null
}

/** Merges the changed counters of the namespaces that links share with other clusters (ADR 100). */
export class CounterPuller implements LinkHandler {
  readonly #port: CounterPort
  readonly #progress = new WeakMap<LinkedResource, Progress>()

  constructor(port: CounterPort) {
    this.#port = port
  }

  async probe(resource: LinkedResource): Promise<string | null> {
    const page = await this.#read(resource, null)
    return typeof page === 'string' ? page : null
  }

  async sync(resource: LinkedResource): Promise<void> {
    const environment = this.#port.environment!
    const progress = this.#progress.get(resource) ?? { cursor: [], error: null, retryAtMs: null }
    this.#progress.set(resource, progress)
    for (;;) {
      const page = await this.#read(resource, progress.cursor)
      if (typeof page === 'string') return resource.report(page)
      if (!(await this.#merge(resource, page.counters, progress)))
        return resource.report('the local counter service is unavailable')
      progress.cursor = page.cursor
      if (page.hasMore && page.counters.length > 0) continue
      if (page.hasMore) return
      if (progress.retryAtMs === null) progress.error = null
      else if (environment.monotonicMs() >= progress.retryAtMs)
        Object.assign(progress, { cursor: [], retryAtMs: null })
      const remoteError = page.error && `in the other cluster, ${printablePeerMessage(page.error)}`
      return resource.report(progress.error ?? remoteError)
    }
  }

  async #read(resource: LinkedResource, cursor: readonly string[] | null): Promise<Page | string> {
    const invalid = validateCounterName(resource.name)
    if (invalid !== null) return invalid
    const path = `/v1/counter-namespaces/${resource.name}/changes`
    const result = await resource.post({ path, body: { cursor }, schema: isPage, timeoutMs: TIMEOUT_MS })
    if ('failure' in result) return result.failure
    return result.body.lineage[0] === this.#port.links.lineage()[0]
      ? 'the other cluster is this cluster, or both were restored from the same cluster'
      : result.body
  }

  /** Resolves to false if the page must be read again. */
  async #merge(
    { name, user }: LinkedResource,
    counters: readonly unknown[],
    progress: Progress,
  ): Promise<boolean> {
    const environment = this.#port.environment!
    const origin = this.#port.links.lineage()[0]!
    const fail = (error: string): void => {
      progress.error = error
      progress.retryAtMs ??= environment.monotonicMs() + RETRY_MS
    }
    for (const received of chunksOf(counters, MERGES_MAX)) {
      const chunk = received.filter(isCounter)
      if (chunk.length < received.length) fail('the other cluster sent an invalid counter')
      if (chunk.length === 0) continue
      const merges = chunk.map((counter) => toMerge(counter, origin))
      const results = await new CounterRouter(this.#port).change(name, merges, {
        principal: { name: user, scope: null },
      })
      if (isRejected(results)) return false
      for (const [index, result] of results.entries())
        if (!('value' in result))
          fail(`cannot merge counter ${chunk[index]!.name}: ${changeErrorMessage(result)}`)
      // Merges that change nothing need no commit, so they might not yield.
      await new Promise<void>((resolve) => environment.defer(resolve))
    }
    return true
  }
}

/** Converts a counter from another cluster to the operation that merges it into the cluster `localOrigin`. */
export function toMerge(
  { name, parts, resetCount, uniques }: SharedCounter,
  localOrigin: string,
): ContributionMerge {
  const imported = parts.map(
    ([origin, part]) => [origin === localOrigin ? LOCAL_ORIGIN : origin, copyOf(part)] as const,
  )
  return {
    kind: 'merge',
    name,
    parts: { imported, resetCount },
    ...(uniques !== '' && { uniques: Buffer.from(uniques, 'base64') }),
  }
}

/** Drops unknown fields, which would otherwise be stored without being charged to a memory budget. */
function copyOf({ epoch, up, down, cleared, timeline }: Contribution): Contribution {
  return {
    epoch,
    up,
    down,
    ...(cleared && { cleared: { up: cleared.up, down: cleared.down } }),
    ...(timeline && { timeline }),
  }
}
