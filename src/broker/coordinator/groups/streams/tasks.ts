import { getOrCreate } from '../../../../base/collections.ts'
import type { Assignment } from '../assignors/assignor.ts'
import type { Partitions } from '../heartbeat/partitions.ts'

/**
 * The role in which a member runs a task. An assignment maps task keys to partition numbers, and a task key
 * is a role followed by a subtopology ID. One assignment thus holds the tasks of both roles.
 */
export type TaskRole = (typeof TASK_ROLES)[number]
export const TASK_ROLES = ['active', 'standby'] as const

export function taskKey(role: TaskRole, subtopologyId: string): string {
  return `${role}:${subtopologyId}`
}

export function roleOf(key: string): TaskRole {
  return key.startsWith('active:') ? 'active' : 'standby'
}

export function subtopologyIdOf(key: string): string {
  return key.slice(key.indexOf(':') + 1)
}

type TaskList = readonly { readonly subtopologyId: string; readonly partitions: readonly number[] }[]

/** Converts tasks by task key to the lists in Kafka's messages and records. */
export function toTaskLists(tasks: Partitions) {
  const listOf = (role: TaskRole) =>
    [...tasks.keys()]
      .filter((key) => roleOf(key) === role)
      .sort()
      .map((key) => ({
        subtopologyId: subtopologyIdOf(key),
        partitions: [...tasks.get(key)!.keys()].sort((a, b) => a - b),
      }))
  return { activeTasks: listOf('active'), standbyTasks: listOf('standby'), warmupTasks: [] }
}

/** Indexes lists of tasks by task key. Merges duplicates and omits subtopologies without tasks. */
export function fromTaskLists(lists: Record<TaskRole, TaskList>): Assignment {
  const tasks = new Map<string, Set<number>>()
  for (const role of TASK_ROLES)
    for (const { subtopologyId, partitions } of lists[role]) {
      if (partitions.length === 0) continue
      const numbers = getOrCreate(tasks, taskKey(role, subtopologyId), () => new Set())
      for (const partition of partitions) numbers.add(partition)
    }
  return tasks
}
