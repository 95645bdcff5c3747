import type { Owner } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'
import type { DenialOf } from '../../state-machine/service/service-access.ts'
import type { ScheduleDefinition } from './definition.ts'
import { type DependencyGraph, upstreamIdsOf } from './state/dag/dependencies.ts'

/**
 * Returns the permissions that a schedule's owner needs for every run: on the target and upstream schedules.
 */
export function scheduleOwnerPermissions(definition: ScheduleDefinition): readonly Permission[] {
  const { topic, webhook, queue } = definition.target
  return [
    ...(topic === undefined ? [] : [{ operation: 'write', type: 'topic', name: topic } as const]),
    ...(webhook === undefined ? [] : [{ operation: 'write', type: 'webhook', name: webhook } as const]),
    ...(queue === undefined ? [] : [{ operation: 'write', type: 'queue', name: queue } as const]),
    ...upstreamIdsOf(definition).map(
      (name): Permission => ({ operation: 'describe', type: 'schedule', name }),
    ),
  ]
}

/**
 * Returns a dependent schedule that blocks the deletion of schedule `id`. Only one that the client may delete
 * too can block it, because `describe` is enough to add a dependent. If this broker cannot confirm the
 * client's permissions, every dependent blocks.
 */
export function blockingDependent(
  id: string,
  dependents: DependencyGraph,
  client: Owner | undefined,
  denialOf: DenialOf,
): string | undefined {
  const canDelete = (name: string): boolean =>
    denialOf(client, { name }, () => [{ operation: 'delete', type: 'schedule', name }]) === null
  return dependents.find(id, canDelete(id) ? canDelete : () => true)
}
