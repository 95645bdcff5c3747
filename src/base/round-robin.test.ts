import { expect, it, vi } from 'vitest'
import { ManualEnvironment } from './environment.ts'
import { RoundRobin } from './round-robin.ts'

it('serves the queues in turn, for one time slice per event loop iteration', () => {
  const environment = new ManualEnvironment()
  const deferred: (() => void)[] = []
  vi.spyOn(environment, 'defer').mockImplementation((callback) => void deferred.push(callback))
  const jobs = new RoundRobin(environment, 2)
  let order = ''
  const add = (name: string, count: number): void =>
    jobs.add(name, () => {
      order += name
      environment.advance(1)
      if (count > 1) add(name, count - 1)
    })
  for (const name of 'abc') add(name, 3)
  for (const nextIteration of deferred) {
    order += ' '
    nextIteration()
  }
  expect(order).toBe('aa ab cb cb c ')
})
