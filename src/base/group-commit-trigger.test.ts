import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from './environment.ts'
import { GroupCommitTrigger } from './group-commit-trigger.ts'

/** Starts the first commit of `queued` operations. A group takes up to 100. */
function start(queued: number) {
  const environment = new ManualEnvironment()
  const deferred: (() => void)[] = []
  environment.defer = (callback) => void deferred.push(callback)
  const groups: number[] = []
  let resolveCommit = (_count: number) => {}
  const trigger = new GroupCommitTrigger(environment, {
    countMax: 100,
    count: () => queued,
    commit() {
      groups.push(Math.min(100, queued))
      queued -= groups.at(-1)!
      return new Promise((resolve) => {
        resolveCommit = resolve
      })
    },
  })
  /** Runs event loop iterations of 1 ms, each with `arrivals` new operations. */
  const run = (iterations: number, arrivals = 0) => {
    for (let index = 0; index < iterations; index++) {
      environment.advance(1)
      queued += arrivals
      if (arrivals > 0) trigger.schedule()
      for (const callback of deferred.splice(0)) callback()
    }
  }
  const finishAfter = async (iterations: number, count = groups.at(-1)!) => {
    run(iterations)
    resolveCommit(count)
  }
  trigger.schedule()
  run(1)
  return { groups, deferred, run, finishAfter }
}

describe('GroupCommitTrigger', () => {
  it('commits operations that arrived during a commit after that commit', async () => {
    const { groups, run, finishAfter } = start(1)
    run(2, 1)
    expect(groups).toEqual([1])
    await finishAfter(0)
    run(4)
    expect(groups).toEqual([1, 2])
  })

  it('needs no further event loop iteration for a single operation', async () => {
    const { groups, deferred, finishAfter } = start(1)
    expect([groups, deferred]).toEqual([[1], []])
    await finishAfter(0)
    expect(deferred).toEqual([])
  })

  it('starts the next group of a backlog immediately', async () => {
    const { groups, finishAfter } = start(150)
    await finishAfter(1)
    expect(groups).toEqual([100, 50])
  })

  it.each([
    ['did not yield', 0, 100],
    ['completed nothing', 1, 0],
  ])('yields to the event loop after a commit that %s', async (_, iterations, count) => {
    const { groups, run, finishAfter } = start(200)
    await finishAfter(iterations, count)
    expect(groups).toEqual([100])
    run(1)
    expect(groups).toEqual([100, 100])
  })

  it.each([0, 1])('lingers for 5 ms after a slow commit, with %i arrivals per ms', async (arrivals) => {
    const { groups, run, finishAfter } = start(100)
    await finishAfter(40)
    run(1, 1)
    run(3, arrivals)
    expect(groups).toEqual([100])
    run(1, arrivals)
    expect(groups).toEqual([100, 1 + 4 * arrivals])
  })
})
