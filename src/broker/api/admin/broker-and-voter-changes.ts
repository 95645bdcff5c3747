import { apiError, type ErrorName } from '../../../protocol/error-codes.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import { controllerResult } from './controller-outcome.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/** The Kafka APIs that unregister brokers and add or remove metadata quorum voters (KIP-500, KIP-853). */
type ClusterMemberApi = 'UnregisterBroker' | 'AddRaftVoter' | 'RemoveRaftVoter'

/**
 * Creates the cluster membership handlers. A stopped broker can be unregistered, but voters cannot be changed
 * manually.
 */
export function clusterMemberHandlers({ metadata }: AdminPorts): HandlersFor<ClusterMemberApi> {
  const { image } = metadata
  /** Rejects AddRaftVoter and RemoveRaftVoter, as Kafka 4.3 does with a static quorum (kraft.version 0). */
  const rejectVoterChange = ({ clusterId }: { readonly clusterId: string | null }) => {
    if (clusterId !== null && clusterId !== image.clusterId)
      return responseOf(
        'INCONSISTENT_CLUSTER_ID',
        `The request is for cluster ${truncateForMessage(clusterId)}, but this is cluster ${image.clusterId}`,
      )
    return responseOf('UNSUPPORTED_VERSION', 'Metadata quorum voters cannot be added or removed manually')
  }
  return {
    async UnregisterBroker({ brokerId }) {
      if (brokerId === image.nodeId)
        return responseOf('INVALID_REQUEST', `Cannot unregister broker ${brokerId} while it is running`)
      const outcome = await metadata.submit({ kind: 'unregister-broker', brokerId })
      return { throttleTimeMs: 0, ...controllerResult(outcome) }
    },
    AddRaftVoter: rejectVoterChange,
    RemoveRaftVoter: rejectVoterChange,
  }
}

function responseOf(error: ErrorName, message: string) {
  return { throttleTimeMs: 0, ...apiError(error, message) }
}
