import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES, errorMessage } from '../../../protocol/error-codes.ts'
import { defaultFindCoordinatorResponse } from '../../../protocol/generated/index.ts'
import type { ConnectionInfo, Handler } from '../../net/handler.ts'
import { mapTimeSliced } from '../time-sliced.ts'
import type { CoordinatorEndpoint, CoordinatorLocator, GroupApiPorts } from './ports.ts'

const KEY_TYPE_GROUP = 0
const KEY_TYPE_TRANSACTION = 1

const BATCH_SINCE = 4

const NO_COORDINATOR: CoordinatorEndpoint = { nodeId: -1, host: '', port: -1 }

interface CoordinatorResult extends CoordinatorEndpoint {
  readonly errorCode: number
}

/**
 * Handles FindCoordinator for groups and transactional IDs (F12). The first request creates the coordinator's
 * internal topic and waits for it, so that clients see no errors on a cold start. After one second, the
 * client gets a retriable error.
 *
 * Versions:
 * - 4: a request can contain several keys, each with its own result.
 */
export function findCoordinatorHandler(
  ports: Pick<GroupApiPorts, 'groupLocator' | 'transactionLocator' | 'environment'>,
): Handler<'FindCoordinator'> {
  return async (request, { apiVersion, connection }) => {
    const locator = locatorOf(request.keyType, ports)
    const hasTopic = locator === null || (await locator.ensureTopic())
    const find = (key: string) => findCoordinator(locator, hasTopic, key, connection)
    const response = defaultFindCoordinatorResponse()
    if (apiVersion < BATCH_SINCE) {
      const result = find(request.key)
      const isFound = result.errorCode === ERROR_CODES.NONE
      return { ...response, ...result, errorMessage: isFound ? 'NONE' : errorMessage(result.errorCode) }
    }
    const timeSlice = new TimeSlice(ports.environment)
    const coordinators = await mapTimeSliced(timeSlice, request.coordinatorKeys, (key) => {
      const result = find(key)
      const isFound = result.errorCode === ERROR_CODES.NONE
      return { ...result, key, errorMessage: isFound ? '' : errorMessage(result.errorCode) }
    })
    return { ...response, coordinators }
  }
}

function locatorOf(
  keyType: number,
  ports: Pick<GroupApiPorts, 'groupLocator' | 'transactionLocator'>,
): CoordinatorLocator | null {
  if (keyType === KEY_TYPE_GROUP) return ports.groupLocator
  return keyType === KEY_TYPE_TRANSACTION ? ports.transactionLocator : null
}

function findCoordinator(
  locator: CoordinatorLocator | null,
  hasTopic: boolean,
  key: string,
  connection: ConnectionInfo,
): CoordinatorResult {
  if (locator === null) return { ...NO_COORDINATOR, errorCode: ERROR_CODES.INVALID_REQUEST }
  const partition = hasTopic ? locator.partitionOf(key) : null
  const endpoint = partition === null ? null : locator.leaderOf(partition, connection)
  if (endpoint === null) return { ...NO_COORDINATOR, errorCode: ERROR_CODES.COORDINATOR_NOT_AVAILABLE }
  return { ...endpoint, errorCode: ERROR_CODES.NONE }
}
