import { describe, expect, it, vi } from 'vitest'
import { seededKey } from '../../base/seeded-key.ts'
import { SLAB_PRODUCERS_MAX } from './producer-slab.ts'
import { ProducerTable, slabRowOf } from './producer-table.ts'

function tableOf(count: number): ProducerTable {
  const table = new ProducerTable()
  for (let producerId = 0; producerId < count; producerId++) table.add(producerId, 0)
  return table
}

describe('ProducerTable', () => {
  it('keeps all valid producer IDs apart, under keys that a client cannot predict', () => {
    const table = new ProducerTable()
    const ids = [0, 1, 2 ** 31, 2 ** 53 - 2, 2 ** 53 - 1]
    const mapSet = vi.spyOn(Map.prototype, 'set')
    for (const id of ids) table.add(id, 0)
    const keys = mapSet.mock.calls.map(([key]) => key)
    mapSet.mockRestore()
    expect(keys).toEqual(ids.map(seededKey))
    table.remove(3)
    expect(ids.map((id) => table.find(id))).toEqual([0, 1, 2, -1, 4])
  })

  it('copies a slab on the first write only while snapshots reference it', () => {
    const table = tableOf(SLAB_PRODUCERS_MAX + 1)
    const before = table.slab(0)
    const first = table.takeSnapshot()
    const second = table.takeSnapshot()
    const copy = table.writableSlab(0)
    expect(copy).not.toBe(before)
    expect(table.slab(0)).toBe(copy)
    expect(table.writableSlab(1)).toBe(copy)
    first.release()
    expect(table.writableSlab(0)).toBe(copy)
    // Both snapshots shared the unchanged second slab. After the second release it needs no copy.
    const last = table.slab(SLAB_PRODUCERS_MAX)
    second.release()
    second.release()
    expect(table.writableSlab(SLAB_PRODUCERS_MAX)).toBe(last)
    expect([before.snapshotRefCount, copy.snapshotRefCount, last.snapshotRefCount]).toEqual([0, 0, 0])
  })

  it('reuses the slots of removed producers', () => {
    const table = tableOf(300)
    for (let producerId = 300; producerId < 2000; producerId++) {
      table.remove(table.oldestIdleSlot())
      table.add(producerId, 0)
    }
    expect([table.count, table.slotCount, table.find(1699), table.find(1700) >= 0]).toEqual([
      300,
      300,
      -1,
      true,
    ])
  })

  it('grows slabs on demand and frees empty ones', () => {
    expect(tableOf(1).slab(0).capacity).toBe(1)
    expect(tableOf(5).slab(0).capacity).toBe(8)
    const table = tableOf(3 * SLAB_PRODUCERS_MAX)
    for (let slot = SLAB_PRODUCERS_MAX; slot < 2 * SLAB_PRODUCERS_MAX; slot++) table.remove(slot)
    expect(table.slab(SLAB_PRODUCERS_MAX)).toBe(null)
    expect(table.isOccupied(SLAB_PRODUCERS_MAX)).toBe(false)
    const slot = table.add(5000, 7)
    expect(table.slab(slot).epoch(slabRowOf(slot))).toBe(7)
  })

  it('tracks the longest-idle producer and the oldest open transaction', () => {
    const table = tableOf(4)
    table.setTransaction(2, 50)
    table.setTransaction(0, 60)
    expect([table.oldestIdleSlot(), table.oldestTransactionSlot()]).toEqual([1, 2])
    table.touch(1)
    table.setTransaction(2, -1)
    expect([table.oldestIdleSlot(), table.oldestTransactionSlot()]).toEqual([3, 0])
    table.remove(3)
    table.remove(1)
    expect([table.oldestIdleSlot(), table.oldestTransactionSlot()]).toEqual([2, 0])
    table.remove(2)
    expect([table.oldestIdleSlot(), table.oldestTransactionSlot()]).toEqual([-1, 0])
    table.remove(0)
    expect([table.count, table.slotCount, table.oldestIdleSlot(), table.oldestTransactionSlot()]).toEqual([
      0, 0, -1, -1,
    ])
  })
})
