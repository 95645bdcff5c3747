import type { ClusterMember } from '../cluster/cluster-member.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { resolveByDns } from '../net/host-limits.ts'
import { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { ToldUse } from '../net/quotas/cluster-bucket.ts'
import { type ClusterNews, NO_OTHERS, type OtherBrokers, USES_MAX } from '../net/quotas/cluster-use.ts'
import { ConnectionQuotas } from '../net/quotas/connection-quotas.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { flag, listOf, objectOf, text, whole } from '../peers/shapes.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { dynamicOption } from './dynamic-number.ts'

/** The request by which brokers tell each other what clients have used of a quota of the cluster. */
const QUOTA_USE = 'quota-use'
const TELL_MS_MAX = 500
const NAME_LENGTH_MAX = 32_767

const isNews = objectOf<ClusterNews>({
  isAnew: flag,
  uses: listOf(
    objectOf<ToldUse>({
      sharers: listOf(text(NAME_LENGTH_MAX), 3),
      epoch: whole(1),
      used: whole(0),
      news: whole(0),
      fullInMs: whole(Number.MIN_SAFE_INTEGER),
    }),
    USES_MAX,
  ),
})

/** The quotas that this broker holds clients and addresses to. */
export interface Quotas {
  readonly clients: ClientQuotas
  readonly connections: ConnectionQuotas
}

/** The quotas of the metadata, enforced here as soon as the metadata show them. */
export function openQuotas(
  { options, environment, admission }: BrokerSettings,
  metadata: MetadataNode,
  member: ClusterMember | null,
): Quotas {
  const { clientQuotas } = metadata.image
  const windowSeconds = options.get('quota.window.size.seconds')
  const savedSeconds = options.get('quota.window.num') * windowSeconds
  const savedMutationSeconds =
    options.get('controller.quota.window.num') * options.get('controller.quota.window.size.seconds')
  const scope = dynamicOption('quota.scope', options, metadata)
  const isOfCluster = () => scope() === 'cluster'
  const isUnrestricted = options.get('authorizer.class.name') === ''
  const windows = { savedSeconds, windowSeconds, savedMutationSeconds, isOfCluster, isUnrestricted }
  const others = member === null ? NO_OTHERS : othersOf(member.peers, metadata, options.nodeId)
  const clients = new ClientQuotas(clientQuotas, windows, environment, others)
  if (admission !== undefined) admission.quotas = clients
  member?.peers.serve(QUOTA_USE, isNews, async (news, from) => {
    if (from !== null) clients.cluster.hear(from, news)
    return null
  })
  const connections = new ConnectionQuotas(clientQuotas, savedSeconds, environment, resolveByDns)
  metadata.subscribe((change) => {
    if (change.kind === 'broker-configs-changed') clients.changed()
    if (change.kind !== 'client-quotas-changed') return
    clients.changed()
    connections.changed(change.entity)
  })
  return { clients, connections }
}

function othersOf(peers: PeerNetwork, metadata: MetadataNode, self: number): OtherBrokers {
  return {
    get nodes() {
      return [...metadata.image.brokers.keys()].filter((node) => node !== self)
    },
    tell: (node, news) => peers.request(node, QUOTA_USE, news, TELL_MS_MAX),
  }
}
