import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import { controllerErrorCode } from './controller-error-code.ts'
import type { AdminPorts } from './ports.ts'

/** The Kafka APIs that unregister brokers and add or remove metadata quorum voters (KIP-500, KIP-853). */
export type ClusterMemberApi = 'UnregisterBroker' | 'AddRaftVoter' | 'RemoveRaftVoter'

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
        ERROR_CODES.INCONSISTENT_CLUSTER_ID,
        `The request is for cluster ${truncateForMessage(clusterId)}, but this is cluster ${image.clusterId}`,
      )
    return responseOf(
      ERROR_CODES.UNSUPPORTED_VERSION,
      'Metadata quorum voters cannot be added or removed manually',
    )
  }
  return {
    async UnregisterBroker({ brokerId }) {
      if (brokerId === image.nodeId)
        return responseOf(
          ERROR_CODES.INVALID_REQUEST,
          `Cannot unregister broker ${brokerId} while it is running`,
        )
      const outcome = await metadata.submit({ kind: 'unregister-broker', brokerId })
      return 'rejected' in outcome
        ? responseOf(controllerErrorCode(outcome.rejected), null)
        : responseOf(outcome.errorCode, outcome.message)
    },
    AddRaftVoter: rejectVoterChange,
    RemoveRaftVoter: rejectVoterChange,
  }
}

function responseOf(errorCode: number, errorMessage: string | null) {
  return { throttleTimeMs: 0, errorCode, errorMessage }
}
