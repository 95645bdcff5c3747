import { apiError, type ErrorName } from '../../../protocol/error-codes.ts'
import { defaultDescribeClusterResponse } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { AUTHORIZED_OPERATIONS_OMITTED, CLUSTER_OPERATIONS } from './authorized-operations.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { brokersOnListener, reachableBrokers } from './reachable-brokers.ts'

/** Kafka's codes for the type of endpoint that the client expects to be connected to. */
const ENDPOINT_TYPE = { broker: 1, controller: 2 } as const

/**
 * Handles DescribeCluster. Every broker accepts admin requests, so it reports itself as the controller (C3).
 *
 * Versions:
 * - 1: a client that expects a controller endpoint gets MISMATCHED_ENDPOINT_TYPE (KIP-919).
 * - 2: the client can request fenced brokers too (KIP-1073).
 */
export function describeClusterHandler(ports: AdminPorts): Handler<'DescribeCluster'> {
  return (request, context) => {
    const response = defaultDescribeClusterResponse()
    const reject = (error: ErrorName, message: string) => ({ ...response, ...apiError(error, message) })
    if (request.endpointType === ENDPOINT_TYPE.controller)
      return reject(
        'MISMATCHED_ENDPOINT_TYPE',
        'The DescribeCluster request is for a controller endpoint, but was sent to a broker endpoint',
      )
    if (request.endpointType !== ENDPOINT_TYPE.broker)
      return reject(
        'UNSUPPORTED_ENDPOINT_TYPE',
        `Unsupported endpoint type ${request.endpointType} in DescribeCluster: use 1 (brokers)`,
      )
    const { brokers: images, nodeId: localNodeId } = ports.metadata.image
    const brokersOf = request.includeFencedBrokers ? brokersOnListener : reachableBrokers
    return {
      ...response,
      clusterId: ports.metadata.image.clusterId,
      controllerId: ports.metadata.image.nodeId,
      brokers: brokersOf(ports, context.connection).map(({ nodeId, host, port, rack }) => ({
        brokerId: nodeId,
        host,
        port,
        rack,
        hostId: request.includeHostIds ? (images.get(nodeId)?.hostId ?? null) : null,
        isFenced: nodeId !== localNodeId && images.get(nodeId)?.isFenced === true,
      })),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? CLUSTER_OPERATIONS
        : AUTHORIZED_OPERATIONS_OMITTED,
    }
  }
}
