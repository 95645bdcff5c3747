import { autoCreatedTopicRights, type Owner } from '../../base/owner.ts'
import type { Right } from '../../base/rights.ts'
import type { DenialOf } from '../../machine/system/service-access.ts'
import { dependenciesOf } from './dag/dependencies.ts'
import type { Dependents } from './dag/dependents.ts'
import type { Definition, Target } from './definition.ts'

/** The permission to create or replace one schedule of a bulk request. The route checks `rightsOfRuns` itself. */
export function rightToPut({ id = '' }: { readonly id?: string }): Right {
  return { operation: 'alter', type: 'schedule', name: id }
}

/** The rights on what runs write to, set going and wait for: the schedule's owner needs them for every run. */
export function rightsOfRuns({ target, ...definition }: Definition): readonly Right[] {
  const { topic, webhook, worker } = target
  const { dead_letter: letters, depends_on: dependencies } = definition
  const awaited = dependencies === undefined ? [] : dependenciesOf(dependencies)
  return [
    ...(topic === undefined ? [] : [{ operation: 'write', type: 'topic', name: topic } as const]),
    ...(letters === undefined ? [] : autoCreatedTopicRights(letters)),
    ...(webhook === undefined ? [] : [{ operation: 'write', type: 'webhook', name: webhook } as const]),
    ...(worker === undefined ? [] : [rightOfWorker(worker)]),
    ...awaited.map(({ id }): Right => ({ operation: 'describe', type: 'schedule', name: id })),
  ]
}

/**
 * Returns a dependent schedule that blocks the deletion of schedule `id`. Only one that the client may delete too can block it, because
 * `describe` is enough to add a dependent. If this broker cannot confirm the client's permissions, every dependent blocks.
 */
export function blockingDependent(
  id: string,
  dependents: Dependents,
  client: Owner | undefined,
  denialOf: DenialOf,
): string | undefined {
  const mayDelete = (name: string): boolean =>
    denialOf(client, { name }, () => [{ operation: 'delete', type: 'schedule', name }]) === null
  return dependents.find(id, mayDelete(id) ? mayDelete : () => true)
}

/** The right to do the runs of a target, as those have it who may read its topic, or work under its name; null: nobody does them. */
export function rightToWork({ topic, worker }: Target): Right | null {
  if (topic !== undefined) return { operation: 'read', type: 'topic', name: topic }
  return worker === undefined ? null : rightOfWorker(worker)
}

/** Workers of one name share its runs as the members of a group share partitions, and are under the same rules. */
function rightOfWorker(name: string): Right {
  return { operation: 'read', type: 'group', name }
}
