import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { quoted } from '../quoted.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode } from './refusal-codes.ts'

/** The APIs that take brokers and voters in and out (KIP-500, KIP-853). */
export type ClusterMemberApi = 'UnregisterBroker' | 'AddRaftVoter' | 'RemoveRaftVoter'

/** The handlers of cluster membership: a broker that has stopped is taken out, and there is no voter to come or go. */
export function clusterMemberHandlers({ metadata }: AdminPorts): HandlersFor<ClusterMemberApi> {
  const { image } = metadata
  /** Kafka 4.3 whose voters are fixed by its configuration (kraft.version 0) answers the same. */
  const voters = ({ clusterId }: { readonly clusterId: string | null }) => {
    if (clusterId !== null && clusterId !== image.clusterId)
      return answer(
        ERROR_CODES.INCONSISTENT_CLUSTER_ID,
        `The request is for cluster ${quoted(clusterId)}, but this is cluster ${image.clusterId}`,
      )
    return answer(
      ERROR_CODES.UNSUPPORTED_VERSION,
      'Metadata quorum voters cannot be added or removed manually',
    )
  }
  return {
    async UnregisterBroker({ brokerId }) {
      if (brokerId === image.nodeId)
        return answer(ERROR_CODES.INVALID_REQUEST, `Cannot unregister broker ${brokerId} while it is running`)
      const outcome = await metadata.submit({ kind: 'unregister-broker', brokerId })
      return 'refused' in outcome
        ? answer(refusalCode(outcome.refused), null)
        : answer(outcome.errorCode, outcome.message)
    },
    AddRaftVoter: voters,
    RemoveRaftVoter: voters,
  }
}

function answer(errorCode: number, errorMessage: string | null) {
  return { throttleTimeMs: 0, errorCode, errorMessage }
}
