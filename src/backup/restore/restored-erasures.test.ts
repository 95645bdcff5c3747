import { expect, it } from 'vitest'
import { uuidFromString } from '../../base/uuid.ts'
import { erasuresOf } from '../../broker/erasure/stored-erasure.ts'
import { LINK_DEFINITION } from '../../broker/metadata/links.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import type { Erasure, ErasureTopic } from '../../model/broker/erasure.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { restoreErasures } from './restored-erasures.ts'

const TOPIC = { id: 'AQEBAQEBAQEBAQEBAQEBAQ', name: 't', endOffsets: [5000] }
const idOf = (index: number) => index.toString(16).padStart(24, '0')
const requestOf = (index: number, keyCount: number, topic: Partial<ErasureTopic> = {}): Erasure => ({
  id: idOf(index),
  createdMs: index,
  ...(keyCount === 0
    ? { kind: 'services' }
    : {
        kind: 'keys',
        salt: Buffer.alloc(16).toString('base64'),
        hashes: Buffer.alloc(12 * keyCount, index).toString('base64'),
      }),
  topics: [{ ...TOPIC, ...topic }],
})

/** Restores a backup whose only partition ends at offset 1000. */
function restore(stored: readonly Erasure[], links = new Map()) {
  const clusterState = new Map<string, Map<string, string>>()
  const state = {
    clusterState,
    links,
    topicsById: new Map([[uuidFromString(TOPIC.id), { configs: new Map(), partitions: [{}] }]]),
    apply: ({ name, configs }: { name: string; configs: [string, string][] }) =>
      clusterState.set(name, new Map(configs)),
  } as unknown as MetadataState
  const backup = { partitions: [{ topicId: TOPIC.id, partition: 0, endOffset: 1000 }] }
  const skipped = restoreErasures(state, backup as unknown as BackupManifest, stored, 0)
  return { skipped, added: erasuresOf(state, true) }
}

it('merges later requests, up to the number of keys of one request', () => {
  const { skipped, added } = restore(Array.from({ length: 1500 }, (_, index) => requestOf(index, 10)))
  expect(skipped).toBe(0)
  expect(
    added
      .filter((each) => each.kind === 'keys')
      .map(({ hashes, topics }) => [hashes.length / 16, topics[0]!.endOffsets]),
  ).toEqual([
    [10_000, [1000]],
    [5000, [1000]],
  ])
})

it('gives each set of merged requests its own ID, because a link recognizes its copies by that', () => {
  const sets = [[1], [2], [1, 2], [1, 3], [1, 2, 3]]
  const ids = sets.map((set) => restore(set.map((index) => requestOf(index, 1))).added[0]!.id)
  expect(ids.slice(0, 2)).toEqual([idOf(1), idOf(2)])
  expect(new Set(ids).size).toBe(sets.length)
})

it('keeps the ranges and times of some requests for a link, and counts the others', () => {
  const links = new Map([['l', new Map([[LINK_DEFINITION, JSON.stringify({ topics: ['*'] })]])]])
  const requests = Array.from({ length: 60 }, (_, at) => requestOf(at, 1))
  const { added, skipped } = restore(requests, links)
  expect([added.length, skipped]).toEqual([26, 35])
  expect(added.map(({ topics }) => topics[0])).toContainEqual({
    ...TOPIC,
    endOffsets: [1000],
    sourceEndOffsets: [5000],
    originalMs: 24,
  })
})

it('merges no requests with different ranges, and adds only as many as fit', () => {
  const distinct = restore(Array.from({ length: 60 }, (_, at) => requestOf(at, 1, { endOffsets: [at] })))
  expect([distinct.added.length, distinct.skipped]).toEqual([50, 10])
  const large = restore(Array.from({ length: 20 }, (_, at) => requestOf(at, 10_000)))
  expect([large.added.length, large.skipped]).toEqual([13, 7])
})

it("keeps the ID of the original's follow-up only if the backup has its offsets", () => {
  const { added } = restore([
    requestOf(1, 1, { offsets: [[999]] }),
    requestOf(2, 1, { offsets: [[1000]] }),
    requestOf(3, 1, { origins: [TOPIC] }),
    requestOf(4, 0, { name: '__millrace_delayed' }),
  ])
  expect(added.map(({ id }) => id)).toEqual([idOf(1), expect.not.stringMatching(idOf(4))])
})
