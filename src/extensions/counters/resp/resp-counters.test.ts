import { expect, it } from 'vitest'
import { fakeServicePort } from '../../../../test/support/fakes/fake-service-port.ts'
import { settled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { RespCall } from '../../../endpoint/resp-command.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { counterManifest } from '../manifest.ts'
import type { CounterChange } from '../state/counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import { RespCounters } from './resp-counters.ts'

const { batching } = counterManifest

function callOn(key: string): RespCall {
  return { principal: ANONYMOUS, count: 1, text: () => key, latin1: () => key } as unknown as RespCall
}

it('submits grouped changes as one command and returns a result for each', async () => {
  const environment = new ManualEnvironment()
  const port = fakeServicePort<CounterCommand, CounterReply, CounterQuery>(
    { environment, batching },
    {
      isLeaderFor: () => true,
      query: async () => ({ rejected: 'not-leader' }),
      submit: async () => ({ changed: [{ value: 7 }, { error: 'not-found' }] }),
    },
  )
  const counters = new RespCounters(port)
  const responses: unknown[] = []
  const enqueue = (change: CounterChange) => counters.submit(callOn(`web:${change.name}`), () => change)
  environment.inOneIteration(() => {
    responses.push(enqueue({ kind: 'add', name: 'home', by: 1 }), enqueue({ kind: 'delete', name: 'about' }))
  })
  expect(await Promise.all(responses)).toEqual([7, null])
})

/**
 * Creates a commit group whose state machine replies when `commit` is called. `batchSizes` records the number
 * of changes in each command.
 */
function createFixture() {
  const environment = new ManualEnvironment()
  const batchSizes: number[] = []
  const responses: (() => void)[] = []
  const port = fakeServicePort<CounterCommand, CounterReply, CounterQuery>(
    { environment, batching },
    {
      isLeaderFor: () => true,
      query: async () => ({ value: null, offsets: null, window: null }),
      submit: (_key, command) => {
        const count = command.kind === 'change' ? command.changes.length : 0
        batchSizes.push(count)
        return new Promise((resolve) => {
          responses.push(() => resolve({ changed: Array.from({ length: count }, () => ({ value: 1 })) }))
        })
      },
    },
  )
  const counters = new RespCounters(port)
  let completedCount = 0
  const enqueue = (count: number): void =>
    environment.inOneIteration(() => {
      for (let left = count; left > 0; left--)
        void Promise.resolve(
          counters.submit(callOn('web:home'), (name) => ({ kind: 'add', name, by: 1 })),
        ).then(() => completedCount++)
    })
  const commit = async (tookMs: number): Promise<void> => {
    environment.advance(tookMs)
    responses.shift()!()
    await settled()
  }
  return { environment, batchSizes, enqueue, commit, completedCount: () => completedCount }
}

it('adds changes that arrive during a commit to the next group', async () => {
  const { batchSizes, enqueue, commit, completedCount } = createFixture()
  enqueue(3)
  for (let turn = 0; turn < 5; turn++) enqueue(2)
  expect(batchSizes).toEqual([3])
  await commit(0.5)
  expect(batchSizes).toEqual([3, 10])
  await commit(0.5)
  expect(completedCount()).toBe(13)
})

it('lingers briefly after a slow commit so that the same clients can join the next group', async () => {
  const { environment, batchSizes, enqueue, commit } = createFixture()
  enqueue(3)
  enqueue(2)
  await commit(8)
  expect(batchSizes).toEqual([3])
  enqueue(3)
  expect(batchSizes).toEqual([3, 5])
  await commit(8)
  enqueue(1)
  environment.advance(1)
  expect(batchSizes).toEqual([3, 5])
  environment.advance(1)
  expect(batchSizes).toEqual([3, 5, 1])
})
