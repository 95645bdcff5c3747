import { expect, it } from 'vitest'
import fc from '../../../../../test/support/data/seeded-fast-check.ts'
import { runSteps } from '../../../../base/time-slice.ts'
import type { Targets } from '../assignors/assignor.ts'
import { assignSticky } from './sticky-assignor.ts'
import { type TaskRole, toTaskLists } from './tasks.ts'

/** A member's first letter is its process. Subtopology 0 is stateful, and subtopology 1 is not. */
function steps(ids: readonly string[], taskCount: number, standbys: number, previous: Targets = new Map()) {
  const members = ids.map((id) => ({ id, processId: id[0]!, target: previous.get(id) ?? new Map() }))
  const subtopologies = new Map(
    ['0', '1'].map((id) => [id, { taskCount, isStateful: id === '0', inputTopics: [] }]),
  )
  return assignSticky(members, subtopologies, standbys)
}
const assign = (...input: Parameters<typeof steps>) => runSteps(steps(...input))

function tasksOf(targets: Targets, id: string, role: TaskRole): string[] {
  const list = toTaskLists(targets.get(id) ?? new Map())[`${role}Tasks`]
  return list.flatMap(({ subtopologyId, partitions }) => partitions.map((each) => `${subtopologyId}_${each}`))
}

it('balances active tasks, moves only those that it must, and puts each copy in another process', () => {
  const members = fc.subarray(['a1', 'a2', 'a3', 'b1', 'b2', 'c1', 'd1'], { minLength: 1 })
  const property = fc.property(fc.array(members), fc.nat(12), fc.nat(2), (history, taskCount, standbys) => {
    let previous: Targets = new Map()
    for (const ids of history) {
      const targets = assign(ids, taskCount, standbys, previous)
      const active = ids.flatMap((id) => tasksOf(targets, id, 'active'))
      expect([active.length, new Set(active).size]).toEqual([2 * taskCount, 2 * taskCount])
      const copies: string[] = []
      for (const id of ids) {
        const before = tasksOf(previous, id, 'active')
        const after = tasksOf(targets, id, 'active')
        expect(Math.abs(after.length - active.length / ids.length)).toBeLessThan(1)
        expect(after.filter((task) => before.includes(task))).toHaveLength(
          Math.min(before.length, after.length),
        )
        copies.push(...[...after, ...tasksOf(targets, id, 'standby')].map((task) => `${task}/${id[0]}`))
      }
      expect(new Set(copies).size).toBe(copies.length)
      const copyCount = Math.min(1 + standbys, new Set(ids.map((id) => id[0])).size)
      for (const task of active)
        expect(copies.filter((copy) => copy.startsWith(`${task}/`))).toHaveLength(
          task[0] === '0' ? copyCount : 1,
        )
      previous = targets
    }
  })
  fc.assert(property, { numRuns: 50 })
})

it('spreads tasks over processes, and promotes the standby of a member that left', () => {
  const ids = ['a1', 'a2', 'a3', 'b1', 'c1', 'd1']
  const before = assign(ids, 1, 1)
  expect(ids.filter((id) => tasksOf(before, id, 'active').length > 0)).toEqual(['a1', 'b1'])
  expect(tasksOf(before, 'c1', 'standby')).toEqual(['0_0'])
  const after = assign(ids.slice(1), 1, 1, before)
  expect(tasksOf(after, 'c1', 'active')).toEqual(['0_0'])
  expect(after.get('b1')).toBe(before.get('b1'))
})

it('repairs previous targets that overlap or have unknown tasks', () => {
  const target = assign(['a'], 5, 0).get('a')!
  const targets = assign(['a', 'b'], 1, 0, new Map(['a', 'b'].map((id) => [id, target])))
  expect(['a', 'b'].map((id) => tasksOf(targets, id, 'active'))).toEqual([['0_0'], ['1_0']])
})

it('assigns a large group in many steps', () => {
  expect([...steps(['a', 'b', 'c'], 5000, 2)].length).toBeGreaterThan(50)
})
