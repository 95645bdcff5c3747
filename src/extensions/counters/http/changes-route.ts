import { boundedString, listOf, nullOr, objectOf } from '../../../base/peer-schemas.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest, HttpRoute } from '../../../endpoint/http-route.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { defineLinkRoute } from '../../../state-machine/service/requests/link-route.ts'
import type { CounterPort, ReplyWith } from '../state/counter-command.ts'
import { allContributions, type ByOrigin, LOCAL_ORIGIN } from '../state/multi-cluster/contributions.ts'
import { namespaceAccess } from './counter-routes.ts'
import { countersUnavailableProblem } from './problems.ts'

/** The approximate size of a response, which all partitions share. Producing it takes a few milliseconds. */
const PAGE_BYTES = 512 * 1024

/** The position in each partition's `ChangeFeed`. A missing or invalid one starts a full pass of its partition. */
export const isCursor = listOf(boundedString(500), 1_000)

/** One counter as a cluster sends it: the contributions that it knows, and its distinct count. */
export interface SharedCounter {
  readonly name: string
  readonly parts: ByOrigin
  readonly resetCount: number
  /** A serialized HyperLogLog in base64, or '' if the counter has no distinct count. */
  readonly uniques: string
}

/** The response of `changesRoute`. */
export interface ChangesPage {
  readonly counters: readonly SharedCounter[]
  readonly cursor: readonly string[]
  readonly hasMore: boolean
  /** Why some changes are missing, or null. A later page has them. */
  readonly error: string | null
}

/**
 * Returns the route with which a link lists the counters of a namespace that changed after a cursor. A null
 * cursor only tests the access.
 */
export function changesRoute(port: CounterPort): HttpRoute {
  const route = {
    path: '/v1/counter-namespaces/:namespace/changes',
    ...namespaceAccess('read'),
    isIdempotent: false,
    // Sharing a counter stores its contributions, which multiplies its share of the namespace's memory.
    extraPermissions: ({ parameters }: HttpRequest) =>
      [{ operation: 'write', type: 'counter', name: parameters['namespace'] as string }] as const,
  }
  return defineLinkRoute(
    port,
    route,
    objectOf({ cursor: nullOr(isCursor) }),
    async ({ cursor }, request): Promise<ChangesPage> => {
      const namespace = request.parameters['namespace'] as string
      if (port.sourceTopics?.find(namespace)?.isConsumedMirror) {
        const error = `namespace ${namespace} counts a mirror topic, whose source can have counted the same records: it is shared after the promotion`
        return { counters: [], cursor: cursor ?? [], hasMore: false, error }
      }
      if (cursor === null || (await port.isUnused()))
        return { counters: [], cursor: [], hasMore: false, error: null }
      const command = { kind: 'export', namespace, bytesMax: PAGE_BYTES / port.partitionCount } as const
      const replies = await Promise.all(
        port.allPartitions.map((partition) =>
          port.submit(
            partition,
            { ...command, cursor: cursor[partition] ?? '' },
            { principal: request.principal },
          ),
        ),
      )
      const pages = replies.map((reply) => (isRejected(reply) ? null : (reply as ReplyWith<'exported'>)))
      const rejection = replies.find(isRejected)
      const unavailable = rejection && countersUnavailableProblem(rejection)
      if (pages.every((page) => page === null)) failWith(unavailable!)
      const origin = port.links.lineage()[0]!
      const exported = pages.flatMap((page) => page?.exported ?? [])
      return {
        counters: exported.map((counter) => toShared(counter, origin)),
        cursor: pages.map((page, partition) => page?.cursor ?? cursor[partition] ?? ''),
        hasMore: pages.some((page) => page?.hasMore && (page.limit === null || page.exported.length > 0)),
        error: rejection
          ? 'a partition of the counter service is unavailable'
          : (pages.find((page) => page!.limit)?.limit ?? null),
      }
    },
  )
}

/** Converts a counter of the cluster `origin` to the form in which it is sent. */
export function toShared(
  { name, parts, uniques }: ReplyWith<'exported'>['exported'][number],
  origin: string,
): SharedCounter {
  return {
    name,
    parts: allContributions(parts).map(([from, part]) => [from === LOCAL_ORIGIN ? origin : from, part]),
    resetCount: parts.resetCount ?? 0,
    uniques: uniques.toString('base64'),
  }
}
