import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { HashIndex } from './hash-index.ts'
import { NO_ADDRESS } from './record-slabs.ts'

const SEED = 0x9e3779b8

function scanAll(index: HashIndex, afterStep = () => {}): number[] {
  const addresses: number[] = []
  let cursor = 0
  do {
    cursor = index.scanSlot(cursor, addresses)
    afterStep()
  } while (cursor !== 0)
  return addresses
}

function find(index: HashIndex, hash: number, address: number): number {
  return index.find(hash, address, { hasKey: Object.is })
}

describe('HashIndex', () => {
  it('moves and removes only the given entry of a hash', () => {
    const index = new HashIndex(SEED)
    for (const address of [1, 2, 3]) index.add(7, address)
    index.move(7, 2, 4)
    index.remove(7, 1)
    expect([1, 2, 3, 4].map((address) => find(index, 7, address))).toEqual([NO_ADDRESS, NO_ADDRESS, 3, 4])
  })

  it.each([0, 255])('scans each lasting entry once while segment %i grows and shrinks', (segment) => {
    for (let seed = 0; seed < 20; seed++) {
      const random = seededRandom(seed)
      const index = new HashIndex(seed)
      const hashes = Array.from({ length: 200 }, () => ((random() * 2 ** 22) << 8) | segment)
      const lasting = Array.from({ length: 20 }, (_, at) => at + 1)
      let count = 0
      const resize = () => {
        const target = lasting.length + Math.floor(random() ** 3 * 180)
        while (count < target) index.add(hashes[++count]!, count)
        for (; count > target; count--) {
          if (find(index, hashes[count]!, count) !== count) expect.fail(`seed ${seed} lost entry ${count}`)
          index.remove(hashes[count]!, count)
        }
      }
      resize()
      const scanned = scanAll(index, resize).filter((address) => address <= lasting.length)
      expect(scanned.sort((a, b) => a - b)).toEqual(lasting)
    }
  })

  it('scans and replays in few probes if a client selected adjacent hashes', () => {
    let reads = 0
    const get = (array: Int32Array, property: string) => {
      if (property !== 'length') reads++
      return Reflect.get(array, property)
    }
    const construct = (type: Int32ArrayConstructor, [length]: [number]) =>
      new Proxy(new type(length), { get })
    vi.stubGlobal('Int32Array', new Proxy(Int32Array, { construct }))
    onTestFinished(() => void vi.unstubAllGlobals())
    const count = 1_500
    const hashOf = (address: number) => (address % 512) << 8
    const index = new HashIndex(SEED)
    for (let address = 1; address <= count; address++) index.add(hashOf(address), address)
    const replica = new HashIndex(SEED)
    for (const address of scanAll(index)) replica.add(hashOf(address), address)
    expect(reads / count).toBeLessThan(200)
  })
})
