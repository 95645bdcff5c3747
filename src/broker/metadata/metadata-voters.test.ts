import { describe, expect, it } from 'vitest'
import type { Uuid } from '../../base/uuid.ts'
import { nodeOfReplica, replicaIdOf } from '../../raft/model/replica-id.ts'
import type { BrokerImage } from './broker-image.ts'
import { selectMetadataVoters } from './metadata-voters.ts'

const directory = (name: string): Uuid => name.padEnd(16, '.') as Uuid

function broker(id: number, overrides: Partial<BrokerImage> = {}): BrokerImage {
  const directoryId = directory(`d${id}`)
  const identity = { id, incarnation: directory('run'), epoch: id, directoryId }
  return {
    ...identity,
    rack: null,
    endpoints: [],
    peerAddress: null,
    isFenced: false,
    features: [],
    ...overrides,
  }
}

const voter = (id: number, directoryName = `d${id}`) => replicaIdOf(id, directory(directoryName), 0)
const voters = (current: readonly string[], ...brokers: BrokerImage[]) =>
  selectMetadataVoters({ brokers: new Map(brokers.map((one) => [one.id, one])) }, current, 3)

/**
 * Returns the voter IDs after brokers join one by one. `racks` has one character per broker; `-` means no
 * rack.
 */
function votersAfterJoins(racks: string, votersMax = 5): number[] {
  const brokers = new Map<number, BrokerImage>()
  let current: readonly string[] = [voter(1)]
  for (const [index, rack] of [...racks].entries()) {
    brokers.set(index + 1, broker(index + 1, { rack: rack === '-' ? null : rack }))
    current = selectMetadataVoters({ brokers }, current, votersMax)
    expect(selectMetadataVoters({ brokers }, current, votersMax)).toBe(current)
  }
  return current.map(nodeOfReplica).sort()
}

describe('metadata voter selection', () => {
  it('selects one voter for up to two brokers, and three for more', () => {
    expect(voters([voter(1)], broker(1))).toEqual([voter(1)])
    expect(voters([voter(1)], broker(1), broker(2))).toEqual([voter(1)])
    expect(voters([voter(1)], broker(1), broker(2), broker(3))).toEqual([voter(1), voter(2), voter(3)])
    expect(voters([voter(5)], ...[1, 2, 3, 4, 5].map((id) => broker(id)))).toEqual([
      voter(5),
      voter(1),
      voter(2),
    ])
  })

  it('keeps healthy voters', () => {
    const current = [voter(3), voter(4), voter(5)]
    expect(voters(current, ...[1, 2, 3, 4, 5].map((id) => broker(id)))).toBe(current)
  })

  it('replaces a fenced voter only if an unfenced broker is available', () => {
    const current = [voter(1), voter(2), voter(3)]
    const fenced = broker(2, { isFenced: true })
    expect(voters(current, broker(1), fenced, broker(3))).toBe(current)
    expect(voters(current, broker(1), fenced, broker(3), broker(7))).toEqual([voter(1), voter(3), voter(7)])
  })

  it('replaces a voter whose broker has a new directory', () => {
    const current = [voter(1), voter(2), voter(3)]
    const wiped = broker(2, { directoryId: directory('other') })
    expect(voters(current, broker(1), wiped, broker(3))).toEqual([voter(1), voter(3), voter(2, 'other')])
    expect(voters(current, broker(1), { ...wiped, isFenced: true }, broker(3))).toBe(current)
  })

  it.each([
    ['aabc', [1, 3, 4]],
    ['aabbc', [1, 2, 3, 4, 5]],
    ['aaabc', [1, 4, 5]],
    ['aaaabbc', [1, 2, 5, 6, 7]],
    ['aaabb', [1, 2, 3, 4, 5]],
    ['----', [1, 2, 3]],
    ['------', [1, 2, 3, 4, 5]],
  ])('spreads voters over the racks %s, without a majority in one rack if possible', (racks, expected) => {
    expect(votersAfterJoins(racks)).toEqual(expected)
  })

  it('selects the largest odd number of voters within the maximum', () => {
    expect(votersAfterJoins('aabbc', 4)).toEqual([1, 3, 5])
    expect(votersAfterJoins('--------', 7)).toHaveLength(7)
  })

  it('keeps five voters while two of five brokers are fenced', () => {
    const current = [1, 2, 3, 4, 5].map((id) => voter(id))
    const brokers = new Map([1, 2, 3, 4, 5].map((id) => [id, broker(id, { isFenced: id > 3 })]))
    expect(selectMetadataVoters({ brokers }, current, 5)).toBe(current)
  })

  it('selects one voter per host, and replaces a fenced one within its host', () => {
    const onHosts = (hosts: string, fencedIds: number[] = []) =>
      [...hosts].map((hostId, index) =>
        broker(index + 1, { hostId, isFenced: fencedIds.includes(index + 1) }),
      )
    const spread = [voter(1), voter(3), voter(5)]
    expect(voters([voter(1)], ...onHosts('aaaa'))).toEqual([voter(1)])
    expect(voters([voter(1)], ...onHosts('aabb'))).toEqual([voter(1)])
    expect(voters([voter(1), voter(2), voter(3)], ...onHosts('aabbcc'))).toEqual(spread)
    expect(voters(spread, ...onHosts('aabbcc', [5, 6]))).toBe(spread)
    expect(voters(spread, ...onHosts('aabbcc', [5]))).toEqual([voter(1), voter(3), voter(6)])
  })

  it('shrinks the quorum after a voter is unregistered', () => {
    expect(voters([voter(1), voter(2), voter(3)], broker(2), broker(3))).toEqual([voter(2)])
  })
})
