import { describe, expect, it } from 'vitest'
import { objectKey, SEAL } from '../archive/folder-index.ts'
import type { ArchiveFolder, ArchiveState } from '../metadata/archive-entry.ts'
import {
  type FolderEnd,
  FolderWalk,
  isCleaned,
  isNextNameReserved,
  isPassed,
  type Position,
  recordProgress,
} from './archive-steps.ts'

const FOLDER: ArchiveFolder = { path: 'c/t/0/b/', startOffset: 0, endOffset: null }
const UNKNOWN: FolderEnd = { kind: 'unknown' }
const live = (offset: number, isUploading = true): FolderEnd => ({ kind: 'live', offset, isUploading })
const closed = (offset: number): FolderEnd => ({ kind: 'closed', offset })

/** Each object's timestamp equals its end offset, so a chain's names are `0.0`, `2.2` and so on. */
const keyOf = (name: string) => objectKey(FOLDER.path, ...(name.split('.').map(Number) as [number, number]))
const nameOf = (key: string) => key.slice(FOLDER.path.length).replace(/^0+(?=\d)/, '')

/** Walks over objects, which are given as name and end offset, and returns the steps as text. */
function walk(
  end: FolderEnd,
  objects: Record<string, number | 'sealed' | 'disappears'>,
  { startOffset = 0, requestEnd = 6, folder = FOLDER, position = { lastKey: '', endOffset: 0 } } = {},
): { steps: string; position: Position } {
  const walk = new FolderWalk(folder, end, startOffset, requestEnd, position)
  const steps: string[] = []
  for (const [name, endOffset] of [...Object.entries(objects), ['', null] as const]) {
    const step =
      endOffset === null
        ? walk.onListingEnd(startOffset)
        : walk.onListed(keyOf(name), endOffset === 'sealed' ? SEAL.length : 1_000, startOffset)
    if ('abandoned' in step) steps.push(...step.abandoned.map((key) => `seal ${nameOf(key)}`))
    if (step.kind === 'gap') steps.push(`gap ${step.from}-${step.to}`)
    if (step.kind === 'gap' || step.kind === 'finish') break
    if (typeof endOffset !== 'number' || step.kind === 'skip') continue
    steps.push(`${step.kind} ${name}`)
    if (step.kind === 'resume') walk.onResumed({ endOffset, timestampMs: endOffset })
    else walk.onErased(keyOf(name), { endOffset, timestampMs: endOffset })
  }
  return { steps: steps.join(', '), position: walk.position }
}

describe('the walk over a folder', () => {
  const TWO = { '0.0': 2, '2.2': 4 }
  it.each([
    ["leaves the leader's next name free", live(4), TWO, {}, 'erase 0.0, erase 2.2'],
    ['seals the next name if no upload follows', live(4, false), TWO, {}, 'erase 0.0, erase 2.2, seal 4.4'],
    ['cannot miss the last object of a deleted topic', UNKNOWN, TWO, {}, 'erase 0.0, erase 2.2, seal 4.4'],
    ['stops at the end of the requests', live(4), TWO, { requestEnd: 2 }, 'erase 0.0'],
    ['reads a discarded history to its end', closed(2), TWO, { requestEnd: 2 }, 'erase 0.0, erase 2.2'],
    ['misses the first object', live(4), { '2.2': 4 }, {}, 'gap 0-2'],
    ['misses an object between two', UNKNOWN, { '0.0': 2, '4.4': 6 }, {}, 'erase 0.0, gap 2-4'],
    ['misses the last object', closed(4), { '0.0': 2 }, {}, 'erase 0.0, gap 2-4'],
    ['takes no seal for an object', live(2), { '0.0': 'sealed' }, {}, 'gap 0-2'],
    ['misses an object that disappears', live(4), { ...TWO, '0.0': 'disappears' }, {}, 'gap 0-2'],
    ['accepts a gap after the requests', live(6), { '0.0': 2, '4.4': 6 }, { requestEnd: 2 }, 'erase 0.0'],
    ['accepts a gap in a draft', closed(4), {}, { folder: { ...FOLDER, isDraft: true } }, 'seal 0.0'],
    [
      'seals an upload that a deletion has overtaken',
      live(5),
      { '0.0': 2, '3.0': 5 },
      { startOffset: 3 },
      'erase 0.0, seal 2.2, erase 3.0',
    ],
    [
      'continues an earlier pass',
      UNKNOWN,
      TWO,
      { position: { lastKey: keyOf('2.2'), endOffset: 4 } },
      'resume 2.2, seal 4.4',
    ],
  ] as const)('%s', (_, end, objects, options, expected) => {
    expect(walk(end, objects, options).steps).toBe(expected)
  })

  it('saves no position from which a later pass would miss the end of a chain', () => {
    const { steps, position } = walk(live(5), { '0.0': 4, '3.0': 5 }, { startOffset: 3 })
    expect([steps, position]).toEqual([
      'erase 0.0, erase 3.0, seal 4.4',
      { lastKey: keyOf('0.0'), endOffset: 4 },
    ])
  })

  it('rejects a listing that is out of order', () => {
    expect(() => walk(UNKNOWN, { '2.2': 4, '0.0': 2 }, { startOffset: 2 })).toThrow(/order of their keys/)
  })
})

it('skips only the folders before that of the position', () => {
  const passed = ['a', 'b', 'c'].map((name) =>
    isPassed(FOLDER, { lastKey: `c/t/0/${name}/0.0`, endOffset: 1 }),
  )
  expect(passed).toEqual([false, false, true])
})

it('reserves the next name for the leader, and for a missing object', () => {
  const ends = [live(4), live(4, false), live(5, false), closed(4), closed(5), UNKNOWN]
  expect(ends.map((end) => isNextNameReserved(FOLDER, end, 4))).toEqual([
    true,
    false,
    true,
    false,
    true,
    false,
  ])
})

const STATE: ArchiveState = { topic: 't', archiveId: 'a', startOffset: 0, folders: [FOLDER], deletions: [] }

it('seals no name that the cleaner has passed', () => {
  const removed = (offset: number): ArchiveState => ({ ...STATE, deletions: [{ kind: 'removed', offset }] })
  const states = [removed(2), removed(3), { ...STATE, folders: [] }, null]
  expect(states.map((state) => isCleaned(state, FOLDER, keyOf('2.2')))).toEqual([false, true, true, true])
})

describe('the progress of a pass', () => {
  const at = (name: string) => ({ lastKey: keyOf(name), endOffset: 4 })
  const record = (latest: ArchiveState, position: Position | 'done') =>
    recordProgress(latest, STATE, [{ id: 'r' }], position, (id) => id !== 'complete')

  it('never moves back, and drops the marks of completed requests', () => {
    const partial = record({ ...STATE, erased: [{ kind: 'done', id: 'complete' }] }, at('2.2'))!
    expect(partial.erased).toEqual([{ kind: 'partial', id: 'r', ...at('2.2') }])
    expect(record(partial, at('0.0'))).toBe(partial)
    expect(record(partial, 'done')!.erased).toEqual([{ kind: 'done', id: 'r' }])
  })

  it('does not count if a folder or a draft was added meanwhile', () => {
    const added = { ...FOLDER, path: 'c/t/0/c/' }
    for (const folders of [
      [FOLDER, added],
      [added, FOLDER],
    ])
      expect(record({ ...STATE, folders }, 'done')!.erased).toBeUndefined()
  })
})
