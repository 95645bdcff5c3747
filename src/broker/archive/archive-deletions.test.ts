import { expect, it } from 'vitest'
import type { ArchiveDeletion, ArchiveState } from '../metadata/archive-entry.ts'
import { EVERYTHING, planRemoval, recordDeletion, recordRemoval } from './archive-deletions.ts'

const DELAY_MS = 800
const OLD = { path: 'old/', startOffset: 0, endOffset: 10 }
const OPEN = { path: 'open/', startOffset: 10, endOffset: null }
const waiting = (offset: number, sinceMs: number): ArchiveDeletion => ({ kind: 'waiting', offset, sinceMs })
const removed = (offset: number): ArchiveDeletion => ({ kind: 'removed', offset })
const stateWith = (...deletions: ArchiveDeletion[]): ArchiveState => ({
  topic: 't',
  archiveId: 'a',
  startOffset: 20,
  folders: [OLD, OPEN],
  deletions,
})

it.each([
  ['nothing for a partition that starts at 0', [], 0, []],
  ['the first deletion', [], 5, [waiting(5, 1_000)]],
  ['no offset twice', [removed(5)], 5, [removed(5)]],
  ['a deletion after a removed one', [removed(5)], 6, [removed(5), waiting(6, 1_000)]],
  ['nothing soon after the last deletion', [waiting(5, 901)], 6, [waiting(5, 901)]],
  ['a deletion after an eighth of the delay', [waiting(5, 900)], 6, [waiting(5, 900), waiting(6, 1_000)]],
  ['nothing for a clock that was slightly ahead', [waiting(5, 1_800)], 6, [waiting(5, 1_800)]],
  ['a deletion again whose time is far ahead', [waiting(5, 1_801)], 5, [waiting(5, 1_000)]],
])('records %s', (_, deletions, offset, expected) => {
  expect(recordDeletion(stateWith(...deletions), offset, 1_000.5, DELAY_MS).deletions).toEqual(expected)
})

it.each([
  ['no deletion', [], null],
  ['a deletion that is not due', [removed(5), waiting(20, 101)], null],
  ['an offset in the first folder', [waiting(5, 100), waiting(20, 101)], ['part of old/']],
  ['the end of a folder', [waiting(10, 100)], ['all of old/']],
  ['two due deletions', [waiting(5, 50), waiting(20, 100)], ['all of old/', 'part of open/']],
  ['a deleted topic', [waiting(EVERYTHING, 100)], ['all of old/', 'all of open/']],
])('plans the removal for %s', (_, deletions, expected) => {
  const folders = planRemoval(stateWith(...deletions), EVERYTHING, 100)?.folders
  expect(
    folders?.map(({ folder, isWhole }) => `${isWhole ? 'all' : 'part'} of ${folder.path}`) ?? null,
  ).toEqual(expected)
})

it.each([21, EVERYTHING])('removes no readable records for a forged deletion up to %d', (offset) => {
  expect(() => planRemoval(stateWith(waiting(offset, 0)), 20, 100)).toThrow('the partition starts at 20')
})

it.each([
  ['all folders', 20, [0, 1], { folders: [OPEN], deletions: [removed(20), waiting(EVERYTHING, 200)] }],
  ['one own folder', 20, [0], { folders: [OPEN], deletions: [waiting(20, 100), waiting(EVERYTHING, 200)] }],
  ['no folder', 20, [], { folders: [OLD, OPEN], deletions: [waiting(20, 100), waiting(EVERYTHING, 200)] }],
  ['a part of a deleted topic', EVERYTHING, [1], { folders: [OLD] }],
  ['all of a deleted topic', EVERYTHING, [0, 1], null],
])('records the cleaning of %s', (_, offset, indexes, expected) => {
  const state = stateWith(removed(5), waiting(offset, 100), waiting(EVERYTHING, 200))
  const removal = planRemoval(state, EVERYTHING, 100)!
  const cleaned = indexes.map((index) => removal.folders[index]!)
  expect(recordRemoval(state, removal, cleaned)).toEqual(expected && expect.objectContaining(expected))
})

it('keeps the state if the deletion was cancelled, or another cluster owns all folders', () => {
  const state = stateWith(waiting(20, 100))
  const removal = planRemoval(state, 20, 100)!
  const cancelled = stateWith()
  expect(recordRemoval(cancelled, removal, removal.folders)).toBe(cancelled)
  expect(recordRemoval(state, removal, [])).toBe(state)
})
