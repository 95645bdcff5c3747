import { errorMessage } from '../../../protocol/error-codes.ts'
import { defaultFindCoordinatorResponse } from '../../../protocol/generated/index.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../security/model/access-control.ts'
import {
  authorizationErrorCode,
  passThrough,
  type RequestCheck,
  type RequiredPermission,
  requireForEach,
} from './request-check.ts'

const BATCH_SINCE = 4
const NO_COORDINATOR = { nodeId: -1, host: '', port: -1 }

/** Authorizes FindCoordinator, which requires Describe on the group or transactional ID. */
export const checkFindCoordinator: RequestCheck<'FindCoordinator'> = (dependencies) => {
  const guards = [
    checkCoordinatorKeys({ operation: 'describe', type: 'group' }),
    checkCoordinatorKeys({ operation: 'describe', type: 'transactional-id' }),
    checkCoordinatorKeys({ operation: 'cluster-action', type: 'cluster' }),
  ].map((check) => check(dependencies))
  const unknownKeyTypeGuard = passThrough<'FindCoordinator'>()(dependencies)
  return (request, context, handler) =>
    (guards[request.keyType] ?? unknownKeyTypeGuard)(request, context, handler)
}

function checkCoordinatorKeys(permission: RequiredPermission): RequestCheck<'FindCoordinator'> {
  const nameOf = (key: string) => (permission.type === 'cluster' ? CLUSTER_RESOURCE_NAME : key)
  const batchCheck = requireForEach<'FindCoordinator', 'coordinatorKeys', 'coordinators'>(
    ['coordinatorKeys', 'coordinators'],
    permission,
    nameOf,
    (key, errorCode) => ({ ...NO_COORDINATOR, key, errorCode, errorMessage: '' }),
    defaultFindCoordinatorResponse,
  )
  return (dependencies) => {
    const guard = batchCheck(dependencies)
    return (request, context, handler) => {
      if (context.apiVersion >= BATCH_SINCE) return guard(request, context, handler)
      const errorCode = authorizationErrorCode(dependencies, context, permission, nameOf(request.key))
      if (errorCode === 0) return handler(request, context)
      return {
        ...defaultFindCoordinatorResponse(),
        ...NO_COORDINATOR,
        errorCode,
        errorMessage: errorMessage(errorCode),
      }
    }
  }
}
