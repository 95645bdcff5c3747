import { API_TABLE, type ApiName, type RequestOf, type ResponseOf } from '../../../protocol/api.ts'
import { type ApiError, apiError, type ErrorName } from '../../../protocol/error-codes.ts'
import { GROUP_PROTOCOLS_LEVEL, isAtLevel } from '../../metadata/features.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { Guard } from '../../net/handler.ts'

/** The APIs that need `GROUP_PROTOCOLS_LEVEL`, each with an error that its clients retry. */
const GATED_APIS: { readonly [A in ApiName]?: ErrorName } = {
  ConsumerGroupHeartbeat: 'COORDINATOR_NOT_AVAILABLE',
  ShareGroupHeartbeat: 'COORDINATOR_NOT_AVAILABLE',
  StreamsGroupHeartbeat: 'COORDINATOR_NOT_AVAILABLE',
  DescribeShareGroupOffsets: 'COORDINATOR_NOT_AVAILABLE',
  AlterShareGroupOffsets: 'COORDINATOR_NOT_AVAILABLE',
  DeleteShareGroupOffsets: 'COORDINATOR_NOT_AVAILABLE',
  ShareFetch: 'SHARE_SESSION_NOT_FOUND',
  ShareAcknowledge: 'SHARE_SESSION_NOT_FOUND',
}

const NOT_FINALIZED = apiError(
  'UNSUPPORTED_VERSION',
  "This group protocol is disabled until the cluster's upgrade is finalized: run 'millrace cluster features --upgrade', or use group.protocol=classic",
)

/**
 * Wraps the per-API guards so that consumer, share and streams groups are rejected until the cluster has
 * finalized their feature level, as in Kafka. Clients treat that rejection as fatal, so it is sent only after
 * a read barrier (ADR 36). `guards` is null if there are no authorization checks.
 */
export function withFeatureGate<Guards extends object>(
  guards: Guards | null,
  metadata: {
    readonly image: Pick<MetadataNode['image'], 'levels'>
    readonly barrier: Pick<MetadataNode['barrier'], 'pass'>
  },
): Guards {
  const isEnabled = () => isAtLevel(metadata.image, GROUP_PROTOCOLS_LEVEL)
  const gated: { [A in ApiName]?: Guard<ApiName> } = { ...guards }
  for (const [api, retriable] of Object.entries(GATED_APIS) as [ApiName, ErrorName][]) {
    const guard: Guard<ApiName> = gated[api] ?? ((request, context, handler) => handler(request, context))
    gated[api] = (request, context, handler) => {
      if (isEnabled()) return guard(request, context, handler)
      return metadata.barrier.pass().then((isCurrent) => {
        if (isEnabled()) return guard(request, context, handler)
        return rejection(api, request, isCurrent ? NOT_FINALIZED : apiError(retriable))
      })
    }
  }
  return gated as Guards
}

function rejection(api: ApiName, request: RequestOf<ApiName>, error: ApiError): ResponseOf<ApiName> {
  if (api !== 'DescribeShareGroupOffsets') return { ...API_TABLE[api].defaultResponse(), ...error }
  const { groups } = request as RequestOf<typeof api>
  return { throttleTimeMs: 0, groups: groups.map(({ groupId }) => ({ groupId, topics: [], ...error })) }
}
