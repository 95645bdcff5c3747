import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { DelayedFetch, FetchPurgatory, OffsetWaiters } from './purgatory.ts'

function recorder() {
  const calls: string[] = []
  const waiter = (name: string) => ({ onComplete: (code: number) => calls.push(`${name}:${code}`) })
  return { calls, waiter }
}

describe('OffsetWaiters', () => {
  it('completes each waiter once, in order, when its offset is reached', () => {
    const { calls, waiter } = recorder()
    const waiters = new OffsetWaiters()
    waiters.add(3, 100, waiter('a'))
    waiters.add(5, 100, waiter('b'))
    waiters.advance(2)
    expect(calls).toEqual([])
    waiters.advance(4)
    waiters.advance(9)
    expect(calls).toEqual(['a:0', 'b:0'])
    expect(waiters.count).toBe(0)
  })

  it('G1: completes a retry together with the original write', () => {
    const { calls, waiter } = recorder()
    const waiters = new OffsetWaiters()
    waiters.add(3, 100, waiter('first'))
    waiters.add(9, 100, waiter('last'))
    waiters.add(3, 100, waiter('retry'))
    waiters.advance(3)
    expect(calls).toEqual(['first:0', 'retry:0'])
  })

  it('fails only the waiters beyond a given offset, in order', () => {
    const { calls, waiter } = recorder()
    const waiters = new OffsetWaiters()
    for (const [name, endOffset] of [
      ['written', 3],
      ['queued', 5],
      ['behind', 9],
    ] as const)
      waiters.add(endOffset, 100, waiter(name))
    waiters.failBeyond(3, 56)
    expect(calls).toEqual(['queued:56', 'behind:56'])
    waiters.failBeyond(3, 56)
    waiters.add(5, 100, waiter('again'))
    waiters.advance(5)
    expect(calls).toEqual(['queued:56', 'behind:56', 'written:0', 'again:0'])
  })

  it('expires only the waiters whose deadline has passed', () => {
    const { calls, waiter } = recorder()
    const waiters = new OffsetWaiters()
    waiters.add(3, 100, waiter('late'))
    waiters.add(5, 900, waiter('early'))
    waiters.expire(100, 7)
    expect(calls).toEqual(['late:7'])
    waiters.fail(56)
    expect(calls).toEqual(['late:7', 'early:56'])
  })

  it('allows a callback to add another waiter', () => {
    const waiters = new OffsetWaiters()
    const calls: number[] = []
    waiters.add(1, 100, { onComplete: () => waiters.add(2, 100, { onComplete: (code) => calls.push(code) }) })
    waiters.advance(1)
    expect(waiters.count).toBe(1)
    waiters.advance(2)
    expect(calls).toEqual([0])
  })
})

describe('DelayedFetch', () => {
  it('E1: wakes once when its partitions together reach the minimum bytes', () => {
    const environment = new ManualEnvironment()
    const one = new FetchPurgatory()
    const two = new FetchPurgatory()
    let wakeCount = 0
    const watch = new DelayedFetch(100, () => wakeCount++)
    watch.watch(one)
    watch.watch(two)
    watch.start(environment, 500)
    one.addBytes(60)
    expect(wakeCount).toBe(0)
    two.addBytes(40)
    two.addBytes(40)
    expect(wakeCount).toBe(1)
    expect(one.count + two.count + environment.pendingTimers).toBe(0)
  })

  it('wakes at its timeout unless it was cancelled', () => {
    const environment = new ManualEnvironment()
    let wakeCount = 0
    const watch = new DelayedFetch(1, () => wakeCount++)
    watch.start(environment, 500)
    environment.advance(500)
    expect(wakeCount).toBe(1)
    const cancelled = new DelayedFetch(1, () => wakeCount++)
    cancelled.start(environment, 500)
    cancelled.cancel()
    environment.advance(500)
    expect(wakeCount).toBe(1)
  })

  it('C15: wakes when its partition is removed', () => {
    const watchers = new FetchPurgatory()
    let wakeCount = 0
    new DelayedFetch(1e9, () => wakeCount++).watch(watchers)
    watchers.wakeAll()
    expect(wakeCount).toBe(1)
  })
})
