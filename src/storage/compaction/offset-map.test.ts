import { describe, expect, it } from 'vitest'
import { collidingKey } from '../../../test/support/data/murmur-collision.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { OffsetMap } from './offset-map.ts'

const OPTIONS = { baseOffset: 1000, recordsMax: 10_000, bytesMax: 1 << 20, secret: Buffer.alloc(16, 5) }

describe('OffsetMap', () => {
  it('returns the last offset stored for a key, or -1 for an unknown key', () => {
    const keys = fc.array(fc.tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(100_000)), { maxLength: 300 })
    fc.assert(
      fc.property(keys, fc.uint8Array({ maxLength: 40 }), (puts, otherKey) => {
        const table = new OffsetMap(OPTIONS)
        const model = new Map<string, number>()
        for (const [key, offset] of puts) {
          // The position of the key in the buffer must not matter.
          const bytes = Buffer.concat([Buffer.from('..'), key, Buffer.from('...')])
          expect(table.put(bytes, 2, key.length, 1000 + offset)).toBe(true)
          model.set(Buffer.from(key).toString('hex'), 1000 + offset)
        }
        expect(table.count).toBe(model.size)
        for (const [hex, offset] of model) {
          const key = Buffer.from(hex, 'hex')
          expect(table.offsetOf(key, 0, key.length)).toBe(offset)
        }
        const expected = model.get(Buffer.from(otherKey).toString('hex')) ?? -1
        expect(table.offsetOf(Buffer.from(otherKey), 0, otherKey.length)).toBe(expected)
      }),
    )
  })

  it('rejects new keys when full but still updates existing ones', () => {
    const table = new OffsetMap({ ...OPTIONS, bytesMax: 100 * 20 })
    const put = (key: number, offset: number) => table.put(Buffer.from(`key ${key}`), 0, 6, offset)
    let key = 10
    while (put(key, 1000 + key)) key++
    expect(table.count).toBe(table.countMax)
    expect(put(10, 5000)).toBe(true)
    expect(table.offsetOf(Buffer.from('key 10'), 0, 6)).toBe(5000)
    expect(table.offsetOf(Buffer.from(`key ${key}`), 0, 6)).toBe(-1)
    expect(table.byteLength).toBeLessThanOrEqual(2000)
  })

  it('sizes its table by the record count', () => {
    expect(new OffsetMap({ ...OPTIONS, recordsMax: 100, bytesMax: 1 << 30 }).byteLength).toBeLessThan(4000)
  })

  it('distinguishes keys crafted to collide in MurmurHash3, under any secret', () => {
    for (let round = 0; round < 100; round++) {
      const victim = Buffer.from(`customer-${String(round).padStart(8, '0')}-account-number-000017`)
      const forgedKey = collidingKey(victim)
      expect(forgedKey).not.toEqual(victim)
      const table = new OffsetMap({ ...OPTIONS, secret: Buffer.alloc(16, round) })
      table.put(victim, 0, victim.length, 1005)
      expect(table.offsetOf(forgedKey, 0, forgedKey.length)).toBe(-1)
    }
  })
})
