import { expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { emptyBatch } from '../../../protocol/record-batch.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import { coversRange } from './accepted-gaps.ts'
import { type Comparison, compareLogs } from './compare-logs.ts'

/** A record, or null if compaction has removed it. */
type Entry = readonly [key: string | null, value: string | null] | null

function logOf(entries: readonly Entry[]) {
  const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text))
  const batches = entries.map((entry, baseOffset) =>
    entry === null
      ? emptyBatch(baseOffset, baseOffset + 1, 0)
      : encodeBatch({
          baseOffset,
          records: [{ timestamp: 1, key: bytesOf(entry[0]), value: bytesOf(entry[1]) }],
        }),
  )
  return {
    read: async (offset: number) => ({
      bytes: Buffer.concat(batches.slice(offset, offset + 7)),
      aborted: null,
    }),
  }
}

function compare(source: readonly Entry[], mirror: readonly Entry[], fields: Partial<Comparison> = {}) {
  return compareLogs({
    source: logOf(source),
    mirror: logOf(mirror),
    environment: systemEnvironment,
    isCompacted: true,
    startOffset: () => 0,
    catchUp: async () => source.length,
    isExcepted: () => false,
    turns: new SerialQueue(),
    ...fields,
  })
}

const [OLD, NEW, TOMBSTONE]: Entry[] = [
  ['k', 'old'],
  ['k', 'new'],
  ['k', null],
]

it.each<[string, (Entry | undefined)[], (Entry | undefined)[], Partial<Comparison>, RegExp | null]>([
  ['a value that the source has replaced', [null, NEW], [OLD, NEW], {}, null],
  ['a value that the mirror has replaced', [OLD, NEW], [null, NEW], {}, null],
  [
    'the same in a topic that is no longer compacted',
    [OLD, NEW],
    [null, NEW],
    { isCompacted: false },
    /lacks .* offset 0/,
  ],
  ['a tombstone that only the source has purged', [null, null], [OLD, TOMBSTONE], {}, null],
  ['a missed tombstone', [null, null], [OLD, null], {}, /1 key /],
  [
    'the same in a topic that is no longer compacted',
    [null, null],
    [OLD, null],
    { isCompacted: false },
    /1 key /,
  ],
  ['a tombstone that the source never had', [OLD, null], [OLD, TOMBSTONE], {}, /1 key /],
  ['another value', [OLD], [NEW], {}, /another record at offset 0/],
  [
    'another value after a gap',
    [OLD, OLD],
    [null, NEW],
    { isCompacted: false },
    /another record at offset 1/,
  ],
  ['an extra record without a key', [null], [[null, 'v']], { isCompacted: false }, /no record at offset 0/],
  ['a record without a key that compaction has removed', [[null, 'v']], [null], {}, null],
  ['an erased record', [OLD], [null], { isExcepted: () => true, isCompacted: false }, null],
  ['a record below the start', [null, ['other', 'v']], [OLD, ['other', 'v']], { startOffset: () => 1 }, null],
])('compares %s', async (_, source, mirror, fields, expected) => {
  const difference = await compare(source as Entry[], mirror as Entry[], fields)
  if (expected === null) expect(difference).toBeNull()
  else expect(difference?.reason).toMatch(expected)
})

it('returns all gaps, which a later comparison can except without hiding another key', async () => {
  const [A, B, C]: Entry[] = ['a', 'b', 'c'].map((key) => [key, 'value'])
  const mirror = [A!, OLD!, B!, NEW!, C!]
  const { gaps } = (await compare([null, null, null, NEW!, C!], mirror))!
  expect(gaps).toEqual([
    [0, 1],
    [2, 3],
  ])
  const isExcepted = ({ offset }: { offset: number }) => coversRange(gaps!, offset)
  expect(await compare([null, null, null, NEW!, C!], mirror, { isExcepted })).toBeNull()
  expect(await compare([null, null, null, NEW!, null], mirror, { isExcepted })).toMatchObject({
    gaps: [[4, 5]],
  })
})

it.each<[string, Entry[], Entry[], boolean, object | null]>([
  ['a key that was written again', [OLD!], [null, NEW!], true, null],
  ['a key that the source has deleted since', [null, TOMBSTONE!], [OLD!], true, null],
  ['a lost key', [OLD!], [null, ['other', 'v']], true, { gaps: [[0, 1]] }],
  [
    'a key whose tombstone can have been purged',
    [OLD!],
    [null, null, ['other', 'v']],
    true,
    { isExcused: true },
  ],
  [
    'a key whose tombstone the source can have purged',
    [null, null, ['other', 'v']],
    [OLD!],
    true,
    { isExcused: true },
  ],
  ['a lost record whose key was written again', [OLD!], [null, NEW!], false, { gaps: [[0, 1]] }],
  ['a record that the source has erased since', [null], [OLD!], false, null],
])('compares %s after a switch at offset 1', async (_, source, mirror, isCompacted, expected) => {
  const ends = () => ({ source: source.length, mirror: mirror.length })
  const difference = await compare(source, mirror, { isCompacted, ends, catchUp: async () => 1 })
  if (expected === null) return expect(difference).toBeNull()
  expect(difference).toMatchObject(expected)
  expect(difference!.isExcused).toBe('isExcused' in expected || undefined)
})

it('reads nothing at the end of a log whose records have all expired', async () => {
  const source = {
    read: async (offset: number) =>
      offset < 2 ? { bytes: Buffer.alloc(0), aborted: null } : expect.unreachable(),
  }
  expect(await compare([OLD!, NEW!], [OLD!, NEW!], { source, startOffset: () => 2 })).toBeNull()
})

it('reads on if the replacing record was written during the comparison', async () => {
  // Both cleaners remove each value before the comparison reaches it.
  const later = [null, null, null, null, NEW!]
  let end = 0
  expect(
    await compare([null, ...later], [OLD!, ...later], { catchUp: async () => Math.min(++end, 6) }),
  ).toBeNull()
})

it('agrees with the latest values of random logs whose keys do not fit into its table', async () => {
  const random = seededRandom(1)
  const latestOf = (entries: readonly Entry[]) =>
    [...new Map(entries.flatMap((entry) => (entry ? [entry] : [])))]
      .filter(([, value]) => value !== null)
      .sort()
      .join()
  const verdicts = new Set<boolean>()
  for (let run = 0; run < 12; run++) {
    const written = Array.from(
      { length: 400 },
      (_, offset): Entry => [`${Math.floor(150 * random())}`, random() < 0.2 ? null : `${offset}`],
    )
    const compacted = (end: number) =>
      written.map((entry, offset) => {
        const isReplaced = written.slice(offset + 1).some((later) => later![0] === entry![0])
        return offset < end && (isReplaced || entry![1] === null) ? null : entry
      })
    const source = compacted(400)
    const mirror = compacted(100 * random())
    if (run % 2 === 1)
      mirror[
        mirror.findLastIndex(
          (entry, at) =>
            entry?.[1] === null && mirror.slice(0, at).some((one) => one?.[0] === entry[0] && one[1]),
        )
      ] = null
    const isEqual = (await compare(source, mirror, { tableBytesMax: 0 })) === null
    expect(isEqual).toBe(latestOf(source) === latestOf(mirror))
    verdicts.add(isEqual)
  }
  expect(verdicts.size).toBe(2)
})

it.each<[string, Entry[], Entry[]]>([
  ['source', [null, null], [OLD!, TOMBSTONE!]],
  ['mirror', [OLD!, TOMBSTONE!], [null, null]],
])('allows a tombstone after an excepted record, which the %s has purged', async (_, source, mirror) => {
  const isExcepted = ({ offset }: { offset: number }) => offset === 0
  expect(await compare(source, mirror, { isExcepted })).toBeNull()
})

it('allows an excepted value for a key that both logs had deleted', async () => {
  const isExcepted = ({ offset }: { offset: number }) => offset === 2
  expect(await compare([OLD!, TOMBSTONE!, NEW!], [null, TOMBSTONE!, null], { isExcepted })).toBeNull()
})

it('ignores a record that expires in the mirror after it was read from the source', async () => {
  let readCount = 0
  const startOffset = () => (readCount++ === 0 ? 0 : 1)
  expect(await compare([OLD!, NEW!], [null, NEW!], { startOffset, isCompacted: false })).toBeNull()
})

it('finds a key that one log has written again after an excepted record', async () => {
  const isExcepted = ({ offset }: { offset: number }) => offset === 0
  expect(await compare([null, NEW!], [OLD!, null], { isExcepted })).not.toBeNull()
  expect(await compare([null, null], [OLD!, NEW!], { isExcepted })).not.toBeNull()
  // The source keeps the value at offset 0, and the mirror has deleted the key.
  const isSecond = ({ offset }: { offset: number }) => offset === 1
  expect(await compare([OLD!, null, null], [OLD!, NEW!, TOMBSTONE!], { isExcepted: isSecond })).not.toBeNull()
})

it("does not excuse a key that the mirror has lost by the source's compaction", async () => {
  const [source, mirror]: Entry[][] = [[OLD!, null, ['other', 'v']], [null]]
  const ends = () => ({ source: 3, mirror: 1 })
  expect((await compare(source!, mirror!, { ends, catchUp: async () => 1 }))!.isExcused).toBeUndefined()
})

it('excuses a key whose value and later tombstone were removed in one gap across the switch', async () => {
  const mirror = { read: async () => ({ bytes: emptyBatch(0, 2, 0), aborted: null }) }
  const ends = () => ({ source: 1, mirror: 2 })
  expect(await compare([OLD!], [], { mirror, ends, catchUp: async () => 1 })).toMatchObject({
    isExcused: true,
  })
})

it('yields to the event loop within a large batch beyond the switch', async () => {
  const count = 10_000
  const records = Array.from({ length: count }, () => ({ timestamp: 1, key: Buffer.from('x'), value: null }))
  const bytes = Buffer.concat([emptyBatch(0, 1, 0), encodeBatch({ baseOffset: 1, records })])
  let clockReads = 0
  await compare([OLD!], [], {
    mirror: { read: async () => ({ bytes, aborted: null }) },
    environment: { ...systemEnvironment, monotonicMs: () => Math.min(0, clockReads++) },
    ends: () => ({ source: 1, mirror: 1 + count }),
    catchUp: async () => 1,
  })
  expect(clockReads).toBeGreaterThan(count)
})
