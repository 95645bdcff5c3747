import { booleanValue, boundedString, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { resolveByDns } from '../net/host-connection-limits.ts'
import { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { BucketUsage } from '../net/quotas/cluster-quota-bucket.ts'
import {
  NO_QUOTA_PEERS,
  type QuotaPeers,
  type QuotaUsageReport,
  REPORT_BUCKETS_MAX,
} from '../net/quotas/cluster-quota-tracker.ts'
import { ConnectionQuotas } from '../net/quotas/connection-quotas.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'

/** The inter-broker request that reports how much of a cluster-wide quota clients have used. */
const QUOTA_USAGE_REQUEST = 'quota-use'
const REPORT_TIMEOUT_MS = 500
const NAME_LENGTH_MAX = 32_767

const isUsageReport = objectOf<QuotaUsageReport>({
  isReset: booleanValue,
  usages: listOf(
    objectOf<BucketUsage>({
      keyParts: listOf(boundedString(NAME_LENGTH_MAX), 3),
      epoch: integerInRange(1),
      used: integerInRange(0),
      delta: integerInRange(0),
      fullInMs: integerInRange(Number.MIN_SAFE_INTEGER),
    }),
    REPORT_BUCKETS_MAX,
  ),
})

/**
 * Starts enforcing the quotas stored in the cluster metadata. A change takes effect as soon as this broker
 * receives it.
 */
export function openQuotas(
  { options, environment, admission }: ResolvedSettings,
  metadata: MetadataNode,
  member: ClusterMember | null,
): Pick<BrokerComponents, 'quotas' | 'connectionQuotas'> {
  const { clientQuotas } = metadata.image
  const windowSeconds = options.get('quota.window.size.seconds')
  const burstSeconds = options.get('quota.window.num') * windowSeconds
  const mutationBurstSeconds =
    options.get('controller.quota.window.num') * options.get('controller.quota.window.size.seconds')
  const scope = dynamicOption('quota.scope', options, metadata)
  const isClusterWide = () => scope() === 'cluster'
  const isUnrestricted = options.get('authorizer.class.name') === ''
  const windows = { burstSeconds, windowSeconds, mutationBurstSeconds, isClusterWide, isUnrestricted }
  const quotaPeers =
    member === null ? NO_QUOTA_PEERS : createQuotaPeers(member.peers, metadata, options.nodeId)
  const clients = new ClientQuotas(clientQuotas, windows, environment, quotaPeers)
  admission.quotas = clients
  member?.peers.serve(QUOTA_USAGE_REQUEST, isUsageReport, async (report, from) => {
    if (from !== null) clients.cluster.applyReport(from, report)
    return null
  })
  const connections = new ConnectionQuotas(clientQuotas, burstSeconds, environment, resolveByDns)
  metadata.subscribe((change) => {
    if (change.kind === 'broker-configs-changed') clients.onQuotasChanged()
    if (change.kind !== 'client-quota-configs-changed') return
    clients.onQuotasChanged()
    connections.onQuotaChanged(change.name)
  })
  return { quotas: clients, connectionQuotas: connections }
}

function createQuotaPeers(peers: PeerNetwork, metadata: MetadataNode, localNodeId: number): QuotaPeers {
  return {
    get nodes() {
      return [...metadata.image.brokers.keys()].filter((node) => node !== localNodeId)
    },
    sendReport: (node, report) => peers.request(node, QUOTA_USAGE_REQUEST, report, REPORT_TIMEOUT_MS),
  }
}
