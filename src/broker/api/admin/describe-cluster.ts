import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultDescribeClusterResponse,
  defaultDescribeClusterResponseBroker,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { CLUSTER_OPERATIONS, NOT_ASKED } from './authorized-operations.ts'
import { knownBrokers, reachableBrokers } from './cluster-view.ts'
import type { AdminPorts } from './ports.ts'

/** The kinds of endpoint that a client may believe it is talking to. */
const ENDPOINT = { broker: 1, controller: 2 } as const

/**
 * DescribeCluster: the brokers of the cluster and its controller. Brokers take admin calls themselves, so the controller
 * is this broker (C3).
 *
 * Versions:
 * - 1: a client that takes this broker for a controller is told so (KIP-919).
 * - 2: a client may ask for fenced brokers too (KIP-1073).
 */
export function describeClusterHandler(ports: AdminPorts): Handler<'DescribeCluster'> {
  return (request, context) => {
    const response = defaultDescribeClusterResponse()
    if (request.endpointType === ENDPOINT.controller)
      return {
        ...response,
        errorCode: ERROR_CODES.MISMATCHED_ENDPOINT_TYPE,
        errorMessage:
          'The DescribeCluster request is for a controller endpoint, but was sent to a broker endpoint',
      }
    if (request.endpointType !== ENDPOINT.broker)
      return {
        ...response,
        errorCode: ERROR_CODES.UNSUPPORTED_ENDPOINT_TYPE,
        errorMessage: `Unsupported endpoint type ${request.endpointType} in DescribeCluster: use 1 (brokers)`,
      }
    const { brokers: images, nodeId: own } = ports.metadata.image
    const brokersOf = request.includeFencedBrokers ? knownBrokers : reachableBrokers
    return {
      ...response,
      clusterId: ports.metadata.image.clusterId,
      controllerId: ports.metadata.image.nodeId,
      brokers: brokersOf(ports, context.connection).map(({ nodeId, host, port, rack }) => ({
        ...defaultDescribeClusterResponseBroker(),
        brokerId: nodeId,
        host,
        port,
        rack,
        isFenced: nodeId !== own && images.get(nodeId)?.isFenced === true,
      })),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? CLUSTER_OPERATIONS
        : NOT_ASKED,
    }
  }
}
