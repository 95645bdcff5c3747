import { expect, it } from 'vitest'
import { emptyBatch } from '../../../protocol/record-batch.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import {
  type MirrorLog,
  MirrorStopped,
  matchLastBatch,
  planResume,
  planSkip,
  revealsGap,
} from './mirror-steps.ts'

const MIRROR: MirrorLog = {
  startOffset: 0,
  endOffset: 10,
  isCompacted: false,
  attachment: 'following',
  isCatchingUp: false,
}

function at(baseOffset: number, value = 'a', count = 1): Buffer {
  const record = { timestamp: 1, key: null, value: Buffer.from(value) }
  return encodeBatch({ baseOffset, records: new Array(count).fill(record) })
}

/** Returns the decision, or the state in which it stops the mirror. */
function outcomeOf(decide: () => unknown): unknown {
  try {
    return decide()
  } catch (error) {
    if (error instanceof MirrorStopped) return error.state
    throw error
  }
}

it.each<[string, [number, number], number, unknown]>([
  ['at its last batch', [0, 20], 10, { offset: 9, toMatch: at(9) }],
  ['at an open transaction', [0, 20], 4, { offset: 4, toMatch: at(9) }],
  ["at the source's start, if that has deleted the last batch", [12, 20], 4, { offset: 12, toMatch: null }],
  ['nowhere if the source is shorter', [0, 9], 10, 'diverged'],
])('resumes %s', (_, source, rereadOffset, expected) => {
  expect(outcomeOf(() => planResume(MIRROR, source, at(9), rereadOffset))).toEqual(expected)
})

it.each<[string, Partial<MirrorLog>, Buffer, string]>([
  ['an earlier batch', {}, at(8, 'other'), 'earlier'],
  ['the same batch', { attachment: 'diverged' }, at(9), 'same'],
  ['another batch', {}, at(9, 'other'), 'diverged'],
  ['a removed batch', {}, at(10), 'unproven'],
  ['a removed batch before a failback', { attachment: 'detached' }, at(10), 'unproven'],
  ['the same in a compacted topic', { attachment: 'detached', isCompacted: true }, at(10), 'diverged'],
  ['a removed batch after a divergence', { attachment: 'diverged' }, emptyBatch(9, 10, 0), 'diverged'],
])('matches the last batch with %s', (_, facts, batch, expected) => {
  expect(outcomeOf(() => matchLastBatch({ ...MIRROR, ...facts }, at(9), batch))).toBe(expected)
})

it.each<[string, Partial<MirrorLog>, Buffer, unknown]>([
  ['the next batch', {}, at(10), false],
  ['a later batch', {}, at(11), true],
  ['an emptied batch', {}, emptyBatch(10, 12, 0), true],
  ['a later batch of an empty mirror', { startOffset: 10 }, at(11), false],
  ['records that the mirror has erased', {}, at(9), true],
  ['the same before a failback', { attachment: 'detached' }, at(9), 'diverged'],
  ['a batch that spans the end of the mirror', {}, at(9, 'a', 2), 'diverged'],
])('checks %s for a gap', (_, facts, batch, expected) => {
  expect(outcomeOf(() => revealsGap({ ...MIRROR, ...facts }, batch))).toBe(expected)
})

it.each<[string, Partial<MirrorLog>, Partial<Parameters<typeof planSkip>[2]>, string]>([
  ['a mirror that had caught up', {}, {}, 'overtaken'],
  ['an empty one', {}, { hadRecords: false }, 'overtaken'],
  ['a new one', { attachment: 'detached' }, { hadRecords: false }, 'harmless'],
  ['a first copy', { isCatchingUp: true }, {}, 'counted'],
  ['a repartition topic', {}, { isRepartition: true }, 'harmless'],
  ['an accepted gap that has grown', {}, { accepted: [[10, 12]] }, 'counted'],
  ['an earlier accepted gap', {}, { accepted: [[5, 10]] }, 'overtaken'],
])('decides whether to skip expired records for %s', (_, facts, others, expected) => {
  const all = { hadRecords: true, isRepartition: false, accepted: [], ...others }
  expect(outcomeOf(() => planSkip({ ...MIRROR, ...facts }, 15, all))).toBe(expected)
})
