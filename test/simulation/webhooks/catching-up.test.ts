import { describe, expect, it } from 'vitest'
import { fixedLimits, MemoryPool } from '../../../src/base/memory-pool.ts'
import { unlimitedMemory } from '../../../src/state-machine/service/memory-budget.ts'
import { DeliveryFixture, FAILED, OK } from './fixture.ts'

const IDS = Array.from({ length: 30 }, (_, index) => `tenant${index}`)
const OTHERS_PER_ROUND = 70

/** Endpoints of different tenants, and the event numbers that each has received. */
class Tenants {
  readonly received = new Map<string, number[]>()
  readonly sent = new Map<string, number[]>()
  readonly fixture = new DeliveryFixture(({ url, body }) => {
    const number = Number(body)
    if (number < 0) return { ...FAILED, status: 400 }
    this.received.set(url, [...(this.received.get(url) ?? []), number])
    return OK
  })
  eventCount = 0

  async start(memory: object = {}): Promise<this> {
    this.fixture.leader.openMemory = () => ({ ...unlimitedMemory(), ...memory })
    await this.failOver()
    for (const id of IDS) this.fixture.put(id, { tenant: id, ordering: 'partition' })
    await this.fixture.advance(1)
    return this
  }

  async failOver(): Promise<void> {
    await Promise.all([this.fixture.leader.failOver(), this.fixture.advance(3)])
  }

  send(tenant: string, number = this.eventCount, type = 'paid'): void {
    this.eventCount++
    if (IDS.includes(tenant) && number >= 0) this.sent.set(tenant, [...(this.sent.get(tenant) ?? []), number])
    this.fixture.write(1, 'key', Buffer.from(String(number)), [
      { key: 'tenant', value: Buffer.from(tenant) },
      { key: 'event-type', value: Buffer.from(type) },
    ])
  }

  /** Pauses each endpoint at another offset. Each round has one event for every endpoint. */
  async pauseInTurn(): Promise<void> {
    for (const id of IDS) {
      this.fixture.leader.command({ kind: 'pause', id })
      await this.fixture.advance(0.5)
      for (const tenant of [...IDS, ...Array(OTHERS_PER_ROUND).fill('another')]) this.send(tenant)
      await this.fixture.advance(3)
    }
  }

  async resume(ids: readonly string[], secondsApart: number): Promise<void> {
    for (const id of ids) {
      this.fixture.leader.command({ kind: 'resume', id })
      await this.fixture.advance(secondsApart)
    }
    await this.fixture.advance(10)
  }
}

describe('webhooks that were paused at different offsets', () => {
  it.each([
    ['together', IDS, 0, false],
    ['one by one', IDS, 2, false],
    ['together after a failover', IDS.toReversed(), 0, true],
    ['one by one after a failover, the longest backlog first', IDS, 2, true],
    ['one by one after a failover, the longest backlog last', IDS.toReversed(), 2, true],
  ])('share their reads if they resume %s', async (_, ids, secondsApart, hasFailover) => {
    const tenants = await new Tenants().start()
    const { fixture } = tenants
    await tenants.pauseInTurn()
    if (hasFailover) await tenants.failOver()
    fixture.topics.readCount = 0
    await tenants.resume(ids, secondsApart)
    expect(tenants.received).toEqual(tenants.sent)
    // Reading for each webhook would take 15 times the events.
    expect(fixture.topics.readCount).toBeLessThan(3 * tenants.eventCount)
    tenants.send('another')
    await fixture.advance(1)
    expect(fixture.leader.machine.store.memory.cache.usedBytes).toBe(0)
  })

  it('get every record if the cache is too small for their backlogs', async () => {
    const tenants = await new Tenants().start({ cache: new MemoryPool(fixedLimits(1_000)) })
    await tenants.pauseInTurn()
    expect(tenants.fixture.leader.machine.store.memory.cache.usedBytes).toBeLessThan(600)
    await tenants.resume(IDS, 0)
    expect(tenants.received).toEqual(tenants.sent)
  })

  it('leave room for the backlogs of others while they are paused', async () => {
    const tenants = await new Tenants().start({ cache: new MemoryPool(fixedLimits(4_000)) })
    await tenants.pauseInTurn()
    expect(tenants.fixture.leader.machine.store.memory.cache.usedBytes).toBeLessThan(1_100)
  })

  it('do not read a page twice while the cache is full', async () => {
    const cache = new MemoryPool(fixedLimits(1_000_000))
    cache.add(600_000)
    const tenants = await new Tenants().start({ cache })
    await tenants.pauseInTurn()
    const [id] = IDS as [string]
    tenants.fixture.topics.readCount = 0
    await tenants.resume([id], 0)
    expect(tenants.received.get(id)).toEqual(tenants.sent.get(id))
    expect(tenants.fixture.topics.readCount).toBeLessThan(1.2 * tenants.eventCount)
  })

  it('free their backlogs when they are deleted', async () => {
    const tenants = await new Tenants().start()
    const { leader } = tenants.fixture
    await tenants.pauseInTurn()
    expect(leader.machine.store.memory.cache.usedBytes).toBeGreaterThan(0)
    tenants.fixture.put('keeps the topic')
    for (const id of IDS) leader.command({ kind: 'delete', id })
    await tenants.fixture.advance(1)
    expect(leader.machine.store.memory.cache.usedBytes).toBe(0)
  })
})

it('a filter that changes during a pause applies to the whole backlog', async () => {
  const tenants = await new Tenants().start()
  const { fixture } = tenants
  const id = IDS[0]!
  fixture.put(id, { tenant: id, event_types: ['paid'] })
  fixture.leader.command({ kind: 'pause', id })
  await fixture.advance(1)
  tenants.send(id, 1, 'paid')
  tenants.send(id, 2, 'voided')
  await fixture.advance(1)
  fixture.put(id, { tenant: id, event_types: ['voided'] })
  await tenants.resume([id], 0)
  expect(tenants.received.get(id)).toEqual([2])
})

it("a webhook with a few rejected records keeps delivering when others' retries have filled the memory", async () => {
  const state = new MemoryPool(fixedLimits(1_000_000))
  const tenants = await new Tenants().start({ state })
  const id = IDS[0]!
  tenants.fixture.put(id, { tenant: id, retry: {} })
  tenants.send(id)
  await tenants.fixture.advance(1)
  state.of('another user').add(state.freeBytes)
  for (let count = 0; count < 9; count++) tenants.send(id, -1)
  await tenants.fixture.advance(1)
  for (let count = 0; count < 50; count++) {
    tenants.send(id)
    await tenants.fixture.advance(0.1)
  }
  expect(tenants.received).toEqual(tenants.sent)
  expect(state.freeBytes).toBe(0)
})
