import { expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../test/support/fakes/service-memory-budget.ts'
import { type OutboxCommand, type OutboxReplies, outboxStatus } from '../../model/broker/outboxes.ts'
import { unlimitedMemory } from '../../state-machine/service/memory-budget.ts'
import { outboxSamples } from './outbox-metrics.ts'
import { type OutboxEvent, OutboxRegistry } from './outbox-registry.ts'

const error = (batchError: string) => ({ batchError })
const hashesOf = (ids: readonly number[]) => Buffer.from(ids.map((id) => `${id}`.padEnd(8)).join(''))
const range = (start: number, length: number) => Array.from({ length }, (_, index) => start + index)
const BACKLOG = { waiting: 1, retrying: 0, invalid: 0, in_doubt: 0, oldest_row_age_ms: 500, rejections: [] }

/** A registry whose rows have their number as the ID and as the creation time. */
class Fixture {
  readonly registry: OutboxRegistry
  readonly events: OutboxEvent[] = []
  readonly memory
  nowMs = 0
  user = 'ann'

  constructor(memory = unlimitedMemory()) {
    this.memory = memory
    this.registry = new OutboxRegistry(memory)
  }

  run(command: OutboxCommand) {
    const context = { ...fakeServiceContext(this.nowMs), principal: this.user }
    const { events, replies } = this.registry.decide(command, 0, context)
    for (const event of events) this.apply(event)
    return replies![0]!.reply
  }

  close = (outbox: string, batch: number) => this.run({ kind: 'close', outbox, batch })
  begin = (outbox: string, batch: number, ids: readonly number[] = []) =>
    this.run({ kind: 'begin', outbox, batch, hashes: hashesOf(ids), newestMs: Math.max(0, ...ids) })
  settle = (outbox: string, batch: number, ids: readonly number[]) =>
    this.run({ kind: 'settle', outbox, batch, hashes: hashesOf(ids) })

  lookUp(outbox: string, ids: readonly number[]) {
    const reply = this.registry.read(
      { kind: 'lookup', outbox, hashes: hashesOf(ids) },
      0,
    ) as OutboxReplies['lookup']
    return { ...reply, found: reply.found?.map((index) => ids[index]!).sort((a, b) => a - b) }
  }

  apply(event: OutboxEvent): void {
    this.events.push(event)
    this.registry.apply(event)
  }

  checkpoint = () => this.registry.checkpoint()
}

it('begins each batch at most once, and none that is closed or older than the latest', () => {
  const { close, begin } = new Fixture()
  close('a', 0)
  expect(begin('a', 1, [1])).toMatchObject({ batch: 1 })
  expect(begin('a', 1, [2])).toEqual(error('closed'))
  close('a', 2)
  expect([begin('a', 2), begin('a', 1), close('a', 1)]).toEqual(
    ['closed', 'superseded', 'superseded'].map(error),
  )
})

it('accepts an unknown outbox only at batch 0, also after a report or a deletion', () => {
  const fixture = new Fixture()
  const { close, begin, settle } = fixture
  const attempts = () => [close('a', 1), begin('a', 0), begin('a', 1), settle('a', 0, [])]
  expect(attempts()).toEqual(Array(4).fill(error('unknown')))
  fixture.run({ kind: 'report', outbox: 'a', report: { database: 'db', error: 'stopped' } })
  expect(attempts()).toEqual(Array(4).fill(error('unknown')))
  close('a', 0)
  begin('a', 1, [1])
  expect(fixture.run({ kind: 'delete', outbox: 'a' })).toEqual(error('active'))
  fixture.nowMs = 15_000
  fixture.run({ kind: 'delete', outbox: 'a' })
  expect(attempts()).toEqual(Array(4).fill(error('unknown')))
  expect([fixture.memory.state.usedBytes, fixture.memory.cache.usedBytes]).toEqual([0, 0])
})

it('remembers only the rows that were applied', () => {
  const fixture = new Fixture()
  fixture.close('a', 0)
  fixture.begin('a', 1, [1, 2])
  fixture.begin('a', 2, [3, 4])
  expect(fixture.lookUp('a', range(1, 5)).found).toEqual([1, 2])
  fixture.close('a', 2)
  fixture.settle('a', 2, [4])
  expect(fixture.lookUp('a', range(1, 5))).toMatchObject({ found: [1, 2, 4], rememberedFrom: 0 })
})

it('forgets its history if it has missed batches, because a row may since have been rejected or applied', () => {
  const fixture = new Fixture()
  fixture.close('a', 0)
  fixture.begin('a', 1, [1])
  fixture.nowMs = 77
  fixture.close('a', 3)
  expect(fixture.lookUp('a', [1])).toMatchObject({ found: [], rememberedFrom: 3, forgottenUntilMs: 77 })
})

it("counts the rows before missed batches as forgotten, also if the broker's clock is behind the database's", () => {
  const fixture = new Fixture()
  fixture.close('a', 0)
  fixture.begin('a', 1, [1_000])
  fixture.nowMs = 77
  fixture.close('a', 3)
  expect(fixture.lookUp('a', [1_000]).forgottenUntilMs).toBeGreaterThanOrEqual(1_000)
})

it('stays within its memory, states exactly what it has forgotten, and spares quiet outboxes and other users', () => {
  const fixture = new Fixture(limitedMemory(100_000, 50))
  for (const [outbox, user] of [
    ['other', 'bob'],
    ['quiet', 'ann'],
    ['busy', 'ann'],
  ] as const) {
    fixture.user = user
    fixture.close(outbox, 0)
    fixture.begin(outbox, 1, [1])
    fixture.begin(outbox, 2)
  }
  for (const batch of range(3, 200)) fixture.begin('busy', batch, range(100 * batch, 100))
  fixture.begin('busy', 203)
  expect(fixture.memory.cache.usedBytes).toBeLessThan(52_000)
  const { found, rememberedFrom, forgottenUntilMs } = fixture.lookUp('busy', range(0, 20_300))
  expect(rememberedFrom).toBeLessThan(165)
  expect(forgottenUntilMs).toBe(100 * rememberedFrom - 1)
  expect(found).toEqual(range(100 * rememberedFrom, 100 * (203 - rememberedFrom)))
  for (const outbox of ['other', 'quiet']) expect(fixture.lookUp(outbox, [1]).found).toEqual([1])

  // A new busy outbox takes memory from the old one, until both have about the same.
  for (const batch of range(3, 100)) fixture.begin('quiet', batch, range(100 * batch, 100))
  expect(103 - fixture.lookUp('quiet', []).rememberedFrom).toBeGreaterThan(18)
  expect(fixture.lookUp('busy', []).rememberedFrom).toBeGreaterThan(rememberedFrom)
})

it('lets a user remember rows after another user has taken over its busiest outbox', () => {
  const fixture = new Fixture(limitedMemory(100_000, 50))
  const fill = (outbox: string, first: number, count: number) => {
    for (const batch of range(first, count)) fixture.begin(outbox, batch, range(100 * batch, 100))
  }
  for (const outbox of ['moved', 'kept']) fixture.close(outbox, 0)
  fill('moved', 1, 100)
  fixture.user = 'bob'
  fill('moved', 101, 20)
  fixture.user = 'ann'
  fill('kept', 1, 100)
  expect(101 - fixture.lookUp('kept', []).rememberedFrom).toBeGreaterThan(10)
})

it('remembers at most 30,000 batches of an outbox', () => {
  const fixture = new Fixture()
  fixture.close('a', 0)
  for (const batch of range(1, 30_001)) fixture.begin('a', batch, [batch])
  expect(fixture.lookUp('a', []).rememberedFrom).toBe(3_751)
})

it("names the user's own outbox with the oldest contact when its memory is full", () => {
  const fixture = new Fixture(limitedMemory(30_000, 50))
  for (const [outbox, user] of [
    ['other', 'bob'],
    ['a', 'ann'],
    ['b', 'ann'],
    ['c', 'ann'],
  ] as const) {
    fixture.user = user
    fixture.nowMs++
    fixture.close(outbox, 0)
  }
  fixture.begin('a', 1)
  expect(fixture.close('d', 0)).toMatchObject({ batchError: 'full', candidates: [{ outbox: 'b', batch: 0 }] })
  fixture.user = 'cal'
  expect(fixture.close('d', 0)).toMatchObject({ batch: 0 })
})

it("shows a copy's problem beside the original's report, and no empty table without a relay", () => {
  const fixture = new Fixture()
  const status = () => outboxStatus(fixture.registry.list(fixture.nowMs)[0]!)
  const ages = () =>
    outboxSamples('millrace_outbox_oldest_row_age_seconds', fixture.registry.list(fixture.nowMs))
  const report = (report: object) =>
    fixture.run({ kind: 'report', outbox: 'a', report: { database: 'db', ...report } })
  fixture.close('a', 0)
  report({ backlog: BACKLOG })
  report({ database: 'copy', error: 'stopped' })
  expect(status()).toMatchObject({ state: 'active', database: 'db', problem: { database: 'copy' } })
  fixture.nowMs = 20_000
  expect(status()).toMatchObject({ state: 'stopped', backlog: null })
  fixture.nowMs = 60_000
  expect(status()).toMatchObject({ state: 'silent', problem: null, contactAgeMs: 60_000 })
  expect(ages()).toEqual([{ labels: { outbox: 'a' }, value: 60.5 }])
  fixture.begin('a', 1)
  report({ backlog: { ...BACKLOG, waiting: 0, oldest_row_age_ms: 0 } })
  expect(ages()).toMatchObject([{ value: 0 }])
  // A clock that is set back must not keep the outbox active.
  for (fixture.nowMs of [-60_000, 120_000]) expect([status().state, ages()]).toEqual(['silent', []])
})

it('shows an outbox as stopped soon after its own database reports a problem', () => {
  const fixture = new Fixture()
  fixture.close('a', 0)
  for (const report of [{ database: 'db' }, { database: 'db', error: 'restored' }])
    fixture.run({ kind: 'report', outbox: 'a', report })
  const stateAt = (nowMs: number) => outboxStatus(fixture.registry.list(nowMs)[0]!).state
  expect([stateAt(4_000), stateAt(6_000)]).toEqual(['active', 'stopped'])
})

it('restores the same state from any checkpoint', () => {
  const fixture = new Fixture()
  for (const outbox of ['a', 'b', 'c']) fixture.close(outbox, 0)
  for (const batch of [1, 2, 3])
    for (const outbox of ['a', 'b', 'c']) fixture.begin(outbox, batch, [batch, 10 + batch])
  fixture.settle('a', 3, [3])
  fixture.begin('b', 5, [5])
  fixture.nowMs = 15_000
  fixture.run({ kind: 'delete', outbox: 'c' })
  fixture.user = 'bob'
  fixture.close('c', 0)
  for (const outbox of ['a', 'c']) fixture.begin(outbox, outbox === 'a' ? 4 : 1, [4])
  expectCheckpointEquivalence<OutboxEvent, Fixture>(
    () => new Fixture(),
    fixture.events,
    (each) => [
      ['a', 'b', 'c'].map((outbox) => each.lookUp(outbox, range(0, 20))),
      ['ann', 'bob'].map((user) => [
        each.memory.state.of(user).usedBytes,
        each.memory.cache.of(user).usedBytes,
      ]),
    ],
  )
})
