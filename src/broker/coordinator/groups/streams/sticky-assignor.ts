import { getOrCreate, groupBy, partitionPoint, sumBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import { type Assignment, type Targets, WorkMeter } from '../assignors/assignor.ts'
import { isSamePartitions } from '../heartbeat/partitions.ts'
import type { TaskLayout } from './task-layout.ts'
import { roleOf, subtopologyIdOf, type TaskRole, taskKey } from './tasks.ts'

/** A stream thread, with its previous target by task key. */
interface StickyMember {
  readonly id: string
  readonly processId: string
  readonly target: Assignment
}

interface Thread {
  readonly member: StickyMember
  readonly target: Map<string, Set<number>>
  load: number
}

interface Process {
  readonly id: string
  /** In ascending order of load. */
  readonly threads: Thread[]
  load: number
}

interface Task {
  readonly keys: Record<TaskRole, string>
  readonly partition: number
  readonly previous: Record<TaskRole, Thread[]>
  /** The IDs of the processes that have received a copy. */
  readonly processIds: string[]
}

/**
 * Computes the target assignment of a streams group, as the `sticky` assignor of KIP-1071.
 *
 * - Each task is active on one member, and the members' active task counts differ by at most one.
 * - A stateful task also gets `standbyReplicas` standbys, as far as there are processes without a copy.
 * - Up to its share of the load, a member keeps its tasks, and then gets tasks that it had in the other role.
 *   The remaining tasks go to the least loaded members and processes.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function* assignSticky(
  members: Iterable<StickyMember>,
  subtopologies: TaskLayout['subtopologies'],
  standbyReplicas: number,
): Steps<Targets> {
  const work = new WorkMeter()
  const tasksById = new Map<string, Task[]>()
  const tasks: Task[] = []
  const statefulTasks: Task[] = []
  for (const [id, { taskCount, isStateful }] of subtopologies) {
    const keys = { active: taskKey('active', id), standby: taskKey('standby', id) }
    for (let partition = 0; partition < taskCount; partition++) {
      const task: Task = { keys, partition, previous: { active: [], standby: [] }, processIds: [] }
      getOrCreate(tasksById, id, () => []).push(task)
      tasks.push(task)
      if (isStateful) statefulTasks.push(task)
      if (work.spend(2)) yield
    }
  }
  const threads: Thread[] = []
  const processIds = new Set<string>()
  for (const member of members) {
    const thread: Thread = { member, target: new Map(), load: 0 }
    threads.push(thread)
    processIds.add(member.processId)
    for (const [key, partitions] of member.target) {
      const ofSubtopology = tasksById.get(subtopologyIdOf(key))
      for (const partition of partitions) {
        ofSubtopology?.[partition]?.previous[roleOf(key)].push(thread)
        if (work.spend()) yield
      }
    }
    if (work.spend(2)) yield
  }
  const targets: Targets = new Map()
  if (threads.length === 0) return targets

  const standbyCount = Math.min(standbyReplicas, processIds.size - 1)
  const totalLoad = tasks.length + standbyCount * statefulTasks.length
  const rounds: Round[] = [
    { role: 'active', tasks, copyCount: 1, totalLoad: tasks.length },
    { role: 'standby', tasks: statefulTasks, copyCount: 1 + standbyCount, totalLoad },
  ]
  for (const round of rounds) {
    yield* placeOnPreviousThreads(round, threads, work)
    yield* placeOnLeastLoaded(round, threads, work)
  }
  for (const { member, target, load } of threads) {
    targets.set(member.id, isSamePartitions(member.target, target) ? member.target : target)
    if (work.spend(1 + load)) yield
  }
  return targets
}

/** The placement of one role. Afterwards each task has `copyCount` copies, and the group has `totalLoad`. */
interface Round {
  readonly role: TaskRole
  readonly tasks: readonly Task[]
  readonly copyCount: number
  readonly totalLoad: number
}

function* placeOnPreviousThreads(round: Round, threads: readonly Thread[], work: WorkMeter): Steps<void> {
  const { role, copyCount, totalLoad } = round
  const share = Math.floor(totalLoad / threads.length)
  let extraCount = (totalLoad % threads.length) - threads.filter(({ load }) => load > share).length
  // In this order, a member that is over its share gives up tasks of every subtopology alike.
  const tasks = [...round.tasks].sort((a, b) => a.partition - b.partition)
  for (const previousRole of [role, role === 'active' ? 'standby' : 'active'] as const) {
    for (const task of tasks) {
      if (work.spend(2)) yield
      for (const thread of task.previous[previousRole].sort(compareThreads)) {
        if (task.processIds.length === copyCount || task.processIds.includes(thread.member.processId))
          continue
        if (thread.load < share || (thread.load === share && extraCount-- > 0)) place(task, role, thread)
      }
    }
  }
}

function* placeOnLeastLoaded(round: Round, threads: readonly Thread[], work: WorkMeter): Steps<void> {
  const processes: Process[] = []
  for (const [id, own] of groupBy(threads, ({ member }) => member.processId)) {
    processes.push({ id, threads: own.sort(compareThreads), load: sumBy(own, ({ load }) => load) })
    if (work.spend(2 * own.length)) yield
  }
  processes.sort(compareProcesses)
  for (const task of round.tasks) {
    while (task.processIds.length < round.copyCount) {
      const index = processes.findIndex(({ id }) => !task.processIds.includes(id))
      const chosen = processes[index]!
      place(task, round.role, chosen.threads[0]!)
      chosen.load++
      restoreOrder(chosen.threads, 0, compareThreads)
      restoreOrder(processes, index, compareProcesses)
      if (work.spend(4 + threads.length / 100)) yield
    }
  }
}

function place(task: Task, role: TaskRole, thread: Thread): void {
  getOrCreate(thread.target, task.keys[role], () => new Set()).add(task.partition)
  task.processIds.push(thread.member.processId)
  thread.load++
}

function compareThreads(a: Thread, b: Thread): number {
  return a.load - b.load
}

/** Orders processes by their least loaded thread, and then by their average load. */
function compareProcesses(a: Process, b: Process): number {
  return compareThreads(a.threads[0]!, b.threads[0]!) || a.load / a.threads.length - b.load / b.threads.length
}

/** Moves a changed item of a sorted list to its new position, behind its equals. */
function restoreOrder<Item>(items: Item[], index: number, compare: (a: Item, b: Item) => number): void {
  const item = items.splice(index, 1)[0]!
  const position = partitionPoint(items, (other) => compare(other, item) <= 0)
  items.splice(position, 0, item)
}
