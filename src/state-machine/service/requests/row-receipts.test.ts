import { expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { ReceiptsFixture } from '../../../../test/support/fixtures/receipts-fixture.ts'
import type { AdapterEvent } from '../adapter/adapter-event.ts'
import { DEFAULT_SERVICE_SIZES } from '../host/service-size-limits.ts'

const CLOSED = { batchError: 'closed' }
const SUPERSEDED = { batchError: 'superseded' }
const applied = (...ids: string[]) => ({ applied: ids, failed: [] })
const manyIds = (length: number) => Array.from({ length }, (_, index) => `${index}`.padEnd(32, '.'))

it('rejects a repeated, a late and an older request, and repeats the result of a close', () => {
  const fixture = new ReceiptsFixture()
  expect(fixture.send('a', 1, ['1', '2'])).toEqual(applied('1', '2'))
  expect(fixture.send('a', 1, ['3', '2'])).toEqual(CLOSED)
  expect(fixture.send('a', 1, ['3'])).toEqual(applied('3'))
  expect(fixture.close('a', 1)).toEqual(applied('1', '2', '3'))
  expect(fixture.send('a', 1, ['4'])).toEqual(CLOSED)
  fixture.context = fakeServiceContext(8 * 86_400_000)
  expect(fixture.close('a', 1)).toEqual(applied('1', '2', '3'))
  expect(fixture.send('a', 2, ['4'])).toEqual(applied('4'))
  expect([fixture.send('a', 1, ['1']), fixture.close('a', 1)]).toEqual([SUPERSEDED, SUPERSEDED])
  expect(fixture.groups.flat().flatMap(({ event }) => event ?? [])).toEqual(['1', '2', '3', '4'])
})

it('holds back only the later rows with the ordering key of a rejected row', () => {
  expect(new ReceiptsFixture().send('a', 1, ['1:k', 'bad:k', '2:k', '3:other', 'bad2', '4'])).toMatchObject({
    applied: ['1', '3', '4'],
    failed: [{ id: 'bad' }, { id: 'bad2' }],
  })
})

it('has a receipt for exactly the applied rows if a failover keeps only a part of a command', () => {
  const first = new ReceiptsFixture()
  first.send('a', 1, manyIds(1_000))
  expect(first.groups.length).toBeGreaterThan(2)
  for (const count of first.groups.keys()) {
    const next = new ReceiptsFixture()
    const kept = first.groups.slice(0, count).flat()
    for (const event of kept) next.apply(event)
    expect(next.close('a', 1)).toEqual(applied(...kept.flatMap(({ event }) => event ?? [])))
  }
})

it('restores the same receipts and charges from any checkpoint', () => {
  const fixture = new ReceiptsFixture()
  for (const id of ['1', '2']) for (const outbox of ['a', 'b', 'c']) fixture.send(outbox, 1, [id])
  fixture.close('b', 1, 'bob')
  fixture.send('a', 2, ['3'])
  fixture.send('c', 1, ['3'])
  fixture.close('d', 7)
  fixture.delete('c', 1)
  fixture.delete('d', 6)
  fixture.send('a', 2, ['4'])
  expectCheckpointEquivalence<AdapterEvent<string>, ReceiptsFixture>(
    () => new ReceiptsFixture(),
    fixture.groups.flat(),
    ({ adapter }) => [
      ['ann', 'bob'].map((user) => adapter.memory.fences.of(user).usedBytes),
      Object.fromEntries(
        Array.from(adapter.checkpoint(), (event) => event!.internal!)
          .filter((event) => event.kind === 'receipts')
          .map((event) => [event.outbox, { ...event, rowIds: event.rowIds.split(' ').sort() }]),
      ),
    ],
  )
})

it('keeps receipts when the memory is full, and frees them with the next batch', () => {
  const fixture = new ReceiptsFixture(limitedMemory(1_000))
  const ids = manyIds(1_000)
  const outboxes = ['a', 'b', 'c', 'd']
  for (const outbox of outboxes) fixture.send(outbox, 1, ids)
  expect(fixture.send('e', 1, ids)).toEqual({
    batchError: 'full',
    limit: expect.stringContaining('service.memory.bytes'),
    candidates: outboxes.map((outbox) => ({ outbox, batch: 1 })),
  })
  expect(fixture.close('a', 1)).toEqual(applied(...ids))
  for (const outbox of outboxes) fixture.close(outbox, 2)
  expect(fixture.adapter.memory.fences.usedBytes).toBeLessThan(1_000)
  expect(fixture.send('e', 1, ids)).toEqual(applied(...ids))
})

it("removes a deleted outbox's receipts, but not those of a later batch", () => {
  const fixture = new ReceiptsFixture()
  for (const outbox of ['a', 'b']) fixture.send(outbox, 2, ['1'])
  fixture.delete('a', 2)
  fixture.delete('b', 1)
  expect([...fixture.checkpoint()]).toMatchObject([{ internal: { outbox: 'b', rowIds: '1' } }])
  fixture.delete('b', 2)
  expect(fixture.adapter.memory.fences.usedBytes).toBe(0)
})

it('closes a batch while the service has too many undelivered records for more rows', () => {
  const { adapter } = new ReceiptsFixture()
  adapter.memory.output.add(DEFAULT_SERVICE_SIZES.outputBytesMax + 1)
  const close = { kind: 'relay', outbox: 'a', batch: 1, principal: 'ann', rows: [] } as const
  expect(adapter.isOverloaded({ ...close, rows: [{ id: '1', orderingKey: null, change: '1' }] })).toBe(true)
  expect(adapter.isOverloaded(close)).toBe(false)
})
