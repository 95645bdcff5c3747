import { TimeSlice } from '../../../base/time-slice.ts'
import { apiError, ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import { defaultFindCoordinatorResponse } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import type { CoordinatorEndpoint, GroupApiPorts } from './handler-dependencies.ts'

const BATCH_SINCE = 4

const NO_COORDINATOR: CoordinatorEndpoint = { nodeId: -1, host: '', port: -1 }

/**
 * Handles FindCoordinator for groups and transactional IDs (F12). The first request creates the coordinator's
 * internal topic and waits for it, so that clients see no errors on a cold start. After one second, the
 * client gets a retriable error.
 *
 * Versions:
 * - 4: a request can contain several keys, each with its own result.
 */
export function findCoordinatorHandler(ports: GroupApiPorts): Handler<'FindCoordinator'> {
  return async (request, { apiVersion, connection }) => {
    const locatorByKeyType = [ports.groupLocator, ports.transactionLocator]
    const locator = locatorByKeyType[request.keyType] ?? null
    const hasTopic = locator === null || (await locator.ensureTopic())
    const find = (key: string, successMessage: string) => {
      if (locator === null) return { ...NO_COORDINATOR, ...standardError(ERROR_CODES.INVALID_REQUEST) }
      const partition = hasTopic ? locator.partitionOf(key) : null
      const endpoint = partition === null ? null : locator.leaderOf(partition, connection)
      if (endpoint !== null) return { ...endpoint, ...apiError('NONE', successMessage) }
      return { ...NO_COORDINATOR, ...standardError(ERROR_CODES.COORDINATOR_NOT_AVAILABLE) }
    }
    const response = defaultFindCoordinatorResponse()
    if (apiVersion < BATCH_SINCE) return { ...response, ...find(request.key, 'NONE') }
    const timeSlice = new TimeSlice(ports.environment)
    const coordinators = await timeSlice.map(request.coordinatorKeys, (key) => ({
      ...find(key, ''),
      key,
    }))
    return { ...response, coordinators }
  }
}
