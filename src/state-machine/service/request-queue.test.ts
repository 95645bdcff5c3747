import { describe, expect, it } from 'vitest'
import { settled } from '../../../test/support/runtime/wait.ts'
import { type Environment, ManualEnvironment } from '../../base/environment.ts'
import { Lane, RequestQueue } from './request-queue.ts'

/** Starts the first commit of `queued` operations. A group takes up to 100. */
function start(queued: number) {
  const environment = new ManualEnvironment()
  const deferred: (() => void)[] = []
  environment.defer = (callback) => void deferred.push(callback)
  const groups: number[] = []
  let resolveCommit = (_count: number) => {}
  const queue = new RequestQueue(environment, { countMax: 100, sizeMax: 100, isSerial: true })
  const lane = new Lane<unknown, unknown>({
    send([turn]) {
      groups.push(turn!.requests.length)
      return new Promise((resolve) => {
        resolveCommit = (count) => resolve({ replies: [turn!.requests.slice(0, count)] })
      })
    },
  })
  const origin = { user: 'ann' }
  const add = (count: number) => {
    for (let index = 0; index < count; index++) queue.add(lane, origin, index, 1, () => {})
  }
  /** Runs event loop iterations of 1 ms, each with `arrivals` new operations. */
  const run = (iterations: number, arrivals = 0) => {
    for (let index = 0; index < iterations; index++) {
      environment.advance(1)
      add(arrivals)
      for (const callback of deferred.splice(0)) callback()
    }
  }
  const finishAfter = async (iterations: number, count = groups.at(-1)!) => {
    run(iterations)
    resolveCommit(count)
  }
  add(queued)
  run(1)
  return { groups, deferred, run, finishAfter }
}

describe('the start of a serial batch', () => {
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

describe('shared commands', () => {
  function createQueue(isSerial: boolean) {
    const environment = new ManualEnvironment()
    const queue = new RequestQueue(environment, { countMax: 100, sizeMax: 100, isSerial })
    const sent: string[] = []
    const pending: (() => void)[] = []
    const share = (user: string, count: number, loop?: Pick<Environment, 'defer'>) => {
      const send = (requests: readonly number[]) => {
        sent.push(`${user} ${requests.length}`)
        return new Promise<readonly number[]>((resolve) => pending.push(() => resolve(requests)))
      }
      return Promise.all(
        Array.from({ length: count }, (_, index) => queue.share({ name: user, user, loop, send }, index, 1)),
      )
    }
    const finish = async () => {
      for (const resolve of pending.splice(0)) resolve()
      await settled()
    }
    return { environment, queue, sent, share, finish }
  }

  it("serves a user before another user's backlog", async () => {
    const { environment, sent, share, finish } = createQueue(true)
    environment.inOneIteration(() => void share('hog', 1_000))
    const replies = share('ann', 2)
    await finish()
    expect(sent).toEqual(['hog 100', 'ann 2', 'hog 50'])
    await finish()
    expect(await replies).toEqual([0, 1])
  })

  it('sends a full batch at once and the rest in the same iteration, unless the queue is serial', async () => {
    const { environment, sent, share, finish } = createQueue(false)
    let replies!: Promise<number[]>
    environment.inOneIteration(() => {
      replies = share('ann', 130)
      expect(sent).toEqual(['ann 100'])
    })
    expect(sent).toEqual(['ann 100', 'ann 30'])
    await finish()
    expect(await replies).toEqual(Array.from({ length: 130 }, (_, index) => index))
  })

  it("sends a lane on its own loop, and never with another user's full batch, unless the queue is serial", () => {
    const { environment, sent, share } = createQueue(false)
    const endOfSlice: (() => void)[] = []
    environment.inOneIteration(() => {
      void share('ann', 1)
      void share('bob', 2, { defer: (callback) => void endOfSlice.push(callback) })
      void share('hog', 100)
      expect(sent).toEqual(['hog 100'])
      for (const callback of endOfSlice) callback()
      expect(sent).toEqual(['hog 100', 'bob 2'])
    })
    expect(sent).toEqual(['hog 100', 'bob 2', 'ann 1'])
  })

  it('rejects the requests of a command that throws, and continues', async () => {
    const { queue, share, finish } = createQueue(true)
    const send = () => Promise.reject(new TypeError('bug'))
    await expect(queue.share({ name: 'ann', user: 'ann', send }, 0, 1)).rejects.toThrow('bug')
    const replies = share('ann', 1)
    await finish()
    expect(await replies).toEqual([0])
  })
})
