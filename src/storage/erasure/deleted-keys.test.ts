import { expect, it } from 'vitest'
import type { Environment } from '../../base/environment.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { SipHash128 } from '../compaction/sip-hash.ts'
import { DeletedKeys, HASH_END } from './deleted-keys.ts'

const ENVIRONMENT = {
  monotonicMs: () => 0,
  setTimer: (_: number, fire: () => void) => {
    queueMicrotask(fire)
    return { cancel() {} }
  },
} as unknown as Environment
const ALL = { endOffset: 1, cost: 1, isErased: () => true }

/** Returns the first letters of the keys that each scan has covered. */
async function scanAll(hash: SipHash128, letters: string): Promise<string[]> {
  const batches = [...letters].map((letter) =>
    encodeBatch({ records: [{ timestamp: 1, key: Buffer.alloc(1_500_000, letter), value: null }] }),
  )
  const scans: string[] = []
  for (let hashStart = 0; hashStart < HASH_END; ) {
    const deleted = new DeletedKeys(hash, hashStart, ENVIRONMENT)
    for (const batch of batches) await deleted.add(batch, 'committed', ALL)
    scans.push(Array.from(deleted.keys.keys(), (key) => key[0]).join(''))
    hashStart = deleted.hashEnd
  }
  return scans
}

it('covers each key once, and at least one key with each scan, within its memory limit', async () => {
  const scans = await scanAll(new SipHash128(Buffer.alloc(16, 7)), 'abcde')
  expect([...scans.join('')].sort().join('')).toBe('abcde')
  for (const keys of scans) expect(keys).toMatch(/^.{1,2}$/)
})

it('ends even if all keys have the same hash', async () => {
  expect(await scanAll({ a: 5, hash() {} } as unknown as SipHash128, 'abcde')).toEqual(['abcde'])
})
