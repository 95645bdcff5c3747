import { expect, it } from 'vitest'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { ErasureTurns, type Obstacle } from './erasure-turns.ts'
import type { ErasureRun } from './erasure-worker.ts'
import type { StoredErasure } from './stored-erasure.ts'

/** Schedules requests of the form `OWNER/NAME` with one-letter items. The test ends each turn. */
function start(requests: Readonly<Record<string, string>>) {
  const clock = { nowMs: 0 }
  const environment = {
    monotonicMs: () => clock.nowMs,
    setTimer: (_: number, fire: () => void) => {
      queueMicrotask(fire)
      return { cancel() {} }
    },
  } as unknown as Environment
  const lines: string[] = []
  const log = (message: string, { reason }: { reason: string }) => lines.push(`${message}: ${reason}`)
  const running = new Map<string, (outcome: Promise<Obstacle | null>) => void>()
  const turns = new ErasureTurns<string>(
    { environment, logger: { warn: log, error: log } as unknown as Logger },
    {
      failure: { level: 'error', message: 'failed', retryMs: 1_000 },
      itemsOf: ({ id }) => requests[id]!,
      check: () => 'due',
      take: (item, { id }) => new Promise((resolve) => running.set(`${id} ${item}`, resolve)),
      fieldsOf: () => ({}),
    },
  )
  const open = Object.keys(requests).map((id) => ({ id, owner: id.split('/')[0] }) as StoredErasure)
  const poll = async () => {
    await turns.poll({ open, isStopped: () => false } as unknown as ErasureRun)
    return [...running.keys()]
  }
  /** Ends a turn, and resolves to the turns in progress after it. */
  const end = async (name: string, outcome: Promise<Obstacle | null> = Promise.resolve(null)) => {
    running.get(name)!(outcome)
    running.delete(name)
    for (let step = 0; step < 20; step++) await Promise.resolve()
    return [...running.keys()]
  }
  return { clock, lines, turns, poll, end }
}

it("runs owners concurrently, and rotates an owner's requests and their items", async () => {
  const { poll, end } = start({ 'red/1': 'abc', 'red/2': 'd', 'red/3': 'e', 'blue/1': 'z' })
  expect(await poll()).toEqual(['red/1 a', 'blue/1 z', 'red/2 d'])
  expect(await end('red/1 a')).toEqual(['blue/1 z', 'red/2 d', 'red/3 e'])
  expect(await end('red/2 d')).toEqual(['blue/1 z', 'red/3 e', 'red/1 b'])
})

it('alternates between the owners that need one item, however many requests they have', async () => {
  const { poll, end } = start({ 'red/1': 'a', 'red/2': 'a', 'red/3': 'a', 'blue/1': 'a' })
  expect(await poll()).toEqual(['red/1 a'])
  expect(await end('red/1 a')).toEqual(['blue/1 a'])
  expect(await end('blue/1 a')).toEqual(['red/2 a'])
})

it('pauses only the item that has failed', async () => {
  const { clock, lines, turns, poll, end } = start({ 'red/1': 'ab' })
  await poll()
  await end('red/1 a', Promise.reject(new TypeError('bug')))
  await end('red/1 b')
  expect([await poll(), lines, turns.failureCount]).toEqual([['red/1 b'], ['failed: bug'], 1])
  clock.nowMs += 1_000
  expect(await poll()).toEqual(['red/1 b', 'red/1 a'])
})

it('logs a waiting request after a minute, and then every ten minutes', async () => {
  const { clock, lines, poll, end } = start({ 'red/1': 'a' })
  const counts: number[] = []
  for (; clock.nowMs <= 660_000; clock.nowMs += 30_000) {
    await poll()
    await end('red/1 a', Promise.resolve({ reason: 'why', retryMs: 10_000 }))
    expect(await poll()).toEqual([])
    counts.push(lines.length)
  }
  expect([counts.indexOf(1), counts.indexOf(2), lines[0]]).toEqual([2, 22, 'erasure request is waiting: why'])
})
