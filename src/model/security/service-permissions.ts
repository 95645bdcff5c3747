import { CLUSTER_RESOURCE_NAME } from './access-control.ts'
import { findMissingPermission, type Permission, type PermissionCheck } from './permissions.ts'

/**
 * Returns the first permission that a stored definition (such as a webhook) needs and the principal lacks, or
 * null. As in Kafka, `create` on a topic is not needed if the topic exists or the principal has `create` on
 * the cluster. `isAllowedUnaudited` must not write to the audit log.
 */
export function findMissingServicePermission(
  permissions: readonly Permission[],
  hasTopic: (name: string) => boolean,
  isAllowed: PermissionCheck,
  isAllowedUnaudited: PermissionCheck = isAllowed,
): Permission | null {
  const isWaived = ({ operation, type, name }: Permission): boolean =>
    operation === 'create' &&
    type === 'topic' &&
    (hasTopic(name) || isAllowedUnaudited('create', 'cluster', CLUSTER_RESOURCE_NAME))
  return findMissingPermission(
    isAllowed,
    permissions.filter((permission) => !isWaived(permission)),
  )
}

/**
 * Returns why a definition (such as a webhook or schedule) cannot write to one of its topics, or null. A
 * built-in service holds no lock and its records are not validated, so it must not write to a topic that
 * requires fencing tokens (`fence.required`).
 */
export function fencedTargetError(
  permissions: readonly Permission[],
  requiresFence: (topic: string) => boolean,
): string | null {
  const fenced = permissions.find(
    ({ operation, type, name }) => operation === 'write' && type === 'topic' && requiresFence(name),
  )
  if (fenced === undefined) return null
  return `topic ${fenced.name} has fence.required, and built-in services write without a fencing token: use another topic, or replace that config with fence.enable`
}
