import { expect, it } from 'vitest'
import { settled } from '../../../../test/support/turns.ts'
import { ANONYMOUS } from '../../../base/access.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { SystemPort } from '../../../machine/system/system.ts'
import type { Change } from '../changes.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { CommitGroup } from './commit-group.ts'

it('each change of a group has the answer that the machine gives for it, which is asked once', async () => {
  const port = new SystemPort<CounterCommand, CounterReply, CounterQuery>()
  const environment = new ManualEnvironment()
  port.attach({
    isUnused: async () => false,
    environment,
    leads: () => true,
    query: async () => ({ refused: 'not-leader' }),
    submit: async () => ({ changed: [{ value: 7 }, { fault: 'not-there' }] }),
  })
  const group = new CommitGroup(port, environment, '0')
  const answers: unknown[] = []
  const ask = (change: Change) =>
    group.ask({
      principal: ANONYMOUS,
      namespace: 'web',
      change,
      answer: (answer) => void answers.push(answer),
      fail: () => {},
    })
  environment.inOneTurn(() => {
    ask({ kind: 'add', name: 'home', by: 1 })
    ask({ kind: 'delete', name: 'about' })
  })
  await settled()
  expect(answers).toEqual([{ value: 7 }, { fault: 'not-there' }])
})

/** A group whose machine answers when it is told to, and how many changes it was asked for at a time. */
function rig() {
  const environment = new ManualEnvironment()
  const port = new SystemPort<CounterCommand, CounterReply, CounterQuery>()
  const groups: number[] = []
  const answers: (() => void)[] = []
  port.attach({
    isUnused: async () => false,
    environment,
    leads: () => true,
    query: async () => ({ value: null, offsets: null, window: null }),
    submit: (_key, command) => {
      const count = command.kind === 'change' ? command.changes.length : 0
      groups.push(count)
      return new Promise((resolve) => {
        answers.push(() => resolve({ changed: Array.from({ length: count }, () => ({ value: 1 })) }))
      })
    },
  })
  const group = new CommitGroup(port, environment, '0')
  let answered = 0
  const ask = (count: number): void =>
    environment.inOneTurn(() => {
      for (let left = count; left > 0; left--)
        group.ask({
          principal: ANONYMOUS,
          namespace: 'web',
          change: { kind: 'add', name: 'home', by: 1 },
          answer: () => void answered++,
          fail: () => {},
        })
    })
  const commit = async (tookMs: number): Promise<void> => {
    environment.advance(tookMs)
    answers.shift()!()
    await settled()
  }
  return { environment, groups, ask, commit, answered: () => answered }
}

it('what comes while a group is on its way to the disk goes with the next', async () => {
  const { groups, ask, commit, answered } = rig()
  ask(3)
  for (let turn = 0; turn < 5; turn++) ask(2)
  expect(groups).toEqual([3])
  await commit(0.5)
  expect(groups).toEqual([3, 10])
  await commit(0.5)
  expect(answered()).toBe(13)
})

it('where a commit takes long, those that were just answered are waited for, but not for long', async () => {
  const { environment, groups, ask, commit } = rig()
  ask(3)
  ask(2)
  await commit(8)
  expect(groups).toEqual([3])
  ask(3)
  expect(groups).toEqual([3, 5])
  await commit(8)
  ask(1)
  environment.advance(1)
  expect(groups).toEqual([3, 5])
  environment.advance(1)
  expect(groups).toEqual([3, 5, 1])
})
