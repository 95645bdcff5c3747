import { afterEach, expect, test } from 'vitest'
import type { NetFixture } from '../../../test/support/fixtures/net-fixture.ts'
import {
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { type Deferred, deferred, until } from '../../../test/support/runtime/wait.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import type { RequestContext } from './handler.ts'

const FRAME = heartbeatFrame(1, 'g'.repeat(20_000))

interface Waiter {
  readonly context: RequestContext
  readonly didWait: boolean
  readonly call: Deferred<ResponseOf<'Heartbeat'>>
}

let fixture: NetFixture
const waiters: Waiter[] = []

/** Starts a listener whose requests wait until the test resolves them. */
async function startWaiting(waiting: MemoryPool, retainedBytes: number): Promise<void> {
  waiters.length = 0
  fixture = await startNetFixture(
    {
      Heartbeat: (_request, context) => {
        const call = deferred<ResponseOf<'Heartbeat'>>()
        waiters.push({ context, didWait: context.tryPark(retainedBytes), call })
        return call.promise
      },
    },
    { waiting, budget: new ByteBudget(1_000_000_000) },
  )
}

afterEach(() => {
  for (const { call } of waiters) call.resolve(HEARTBEAT_RESPONSE)
})

test('a waiting request releases its request memory and is charged for the bytes it retains', async () => {
  const waiting = new MemoryPool(fixedLimits(100_000))
  await startWaiting(waiting, 70_000)
  const client = await fixture.connect()
  client.write(FRAME)
  await until(() => waiters.length === 1)
  expect(waiters[0]!.didWait).toBe(true)
  expect([fixture.budget.usedBytes, waiting.usedBytes]).toEqual([0, 70_000])
  waiters[0]!.call.resolve(HEARTBEAT_RESPONSE)
  expect(await client.nextId()).toBe(1)
  await until(() => waiting.usedBytes === 0)
  expect(fixture.budget.usedBytes).toBe(0)
})

test('waiting again replaces the previous charge', async () => {
  const waiting = new MemoryPool(fixedLimits(100_000))
  await startWaiting(waiting, 70_000)
  const client = await fixture.connect()
  client.write(FRAME)
  await until(() => waiters.length === 1)
  expect(waiters[0]!.context.tryPark(30_000)).toBe(true)
  expect(waiting.usedBytes).toBe(30_000)
})

test('closing a connection releases the memory of its waiting request at once', async () => {
  const waiting = new MemoryPool(fixedLimits(100_000))
  await startWaiting(waiting, 70_000)
  const client = await fixture.connect()
  client.write(FRAME)
  await until(() => waiters.length === 1)
  client.socket.destroy()
  await until(() => fixture.listener.connectionCount === 0)
  expect([fixture.budget.usedBytes, waiting.usedBytes]).toEqual([0, 0])
  expect(waiters[0]!.context.tryPark(70_000)).toBe(true)
  expect(waiting.usedBytes).toBe(0)
  waiters[0]!.call.resolve(HEARTBEAT_RESPONSE)
  await waiters[0]!.call.promise
  expect([fixture.budget.usedBytes, waiting.usedBytes]).toEqual([0, 0])
})

test('a large request may not wait if the waiting budget is full, and keeps its request memory', async () => {
  const waiting = new MemoryPool(fixedLimits(100_000))
  await startWaiting(waiting, 70_000)
  const clients = [await fixture.connect(), await fixture.connect()]
  for (const client of clients) {
    client.write(FRAME)
    await until(() => waiters.length === clients.indexOf(client) + 1)
  }
  expect(waiters.map(({ didWait }) => didWait)).toEqual([true, false])
  expect([fixture.budget.usedBytes, waiting.usedBytes]).toEqual([FRAME.length, 70_000])
})

test('a small request may always wait', async () => {
  const waiting = new MemoryPool(fixedLimits(0))
  await startWaiting(waiting, 1024)
  const client = await fixture.connect()
  client.write(FRAME)
  await until(() => waiters.length === 1)
  expect(waiters[0]!.didWait).toBe(true)
  expect([fixture.budget.usedBytes, waiting.usedBytes]).toEqual([0, 1024])
})
