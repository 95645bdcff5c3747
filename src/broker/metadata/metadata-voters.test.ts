import { describe, expect, it } from 'vitest'
import { nodeOfReplica, replicaIdOf } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { BrokerImage } from './broker-image.ts'
import { metadataVotersOf } from './metadata-voters.ts'

const directory = (name: string): Uuid => name.padEnd(16, '.') as Uuid

function broker(id: number, rest: Partial<BrokerImage> = {}): BrokerImage {
  const directoryId = directory(`d${id}`)
  const firstDirectoryId = rest.directoryId ?? directoryId
  const identity = { id, incarnation: directory('run'), epoch: id, directoryId, firstDirectoryId }
  return { ...identity, rack: null, endpoints: [], peerAddress: null, isFenced: false, features: [], ...rest }
}

const voter = (id: number, directoryName = `d${id}`) => replicaIdOf(id, directory(directoryName), 0)
const voters = (present: readonly string[], ...brokers: BrokerImage[]) =>
  metadataVotersOf({ brokers: new Map(brokers.map((one) => [one.id, one])) }, present, 3)

/** The ids of the voters after brokers of these racks have joined one by one. */
function votersAfterJoins(racks: string, votersMax = 5): number[] {
  const brokers = new Map<number, BrokerImage>()
  let present: readonly string[] = [voter(1)]
  for (const [index, rack] of [...racks].entries()) {
    brokers.set(index + 1, broker(index + 1, { rack: rack === '-' ? null : rack }))
    present = metadataVotersOf({ brokers }, present, votersMax)
    expect(metadataVotersOf({ brokers }, present, votersMax)).toBe(present)
  }
  return present.map(nodeOfReplica).sort()
}

describe('the voters of the metadata', () => {
  it('are one for up to two brokers, and three for more', () => {
    expect(voters([voter(1)], broker(1))).toEqual([voter(1)])
    expect(voters([voter(1)], broker(1), broker(2))).toEqual([voter(1)])
    expect(voters([voter(1)], broker(1), broker(2), broker(3))).toEqual([voter(1), voter(2), voter(3)])
    expect(voters([voter(5)], ...[1, 2, 3, 4, 5].map((id) => broker(id)))).toEqual([
      voter(5),
      voter(1),
      voter(2),
    ])
  })

  it('stay as long as they are well', () => {
    const present = [voter(3), voter(4), voter(5)]
    expect(voters(present, ...[1, 2, 3, 4, 5].map((id) => broker(id)))).toBe(present)
    const named = ['1']
    expect(voters(named, broker(1), broker(2))).toBe(named)
  })

  it('are replaced when they are not heard and another broker is, and only then', () => {
    const present = [voter(1), voter(2), voter(3)]
    const silent = broker(2, { isFenced: true })
    expect(voters(present, broker(1), silent, broker(3))).toBe(present)
    expect(voters(present, broker(1), silent, broker(3), broker(7))).toEqual([voter(1), voter(3), voter(7)])
  })

  it('are new ones where a directory is', () => {
    const present = [voter(1), voter(2), voter(3)]
    const wiped = broker(2, { directoryId: directory('other') })
    expect(voters(present, broker(1), wiped, broker(3))).toEqual([voter(1), voter(3), voter(2, 'other')])
    expect(voters(present, broker(1), { ...wiped, isFenced: true }, broker(3))).toBe(present)
  })

  it.each([
    ['aabc', [1, 3, 4]],
    ['aabbc', [1, 2, 3, 4, 5]],
    ['aaabc', [1, 4, 5]],
    ['aaaabbc', [1, 2, 5, 6, 7]],
    ['aaabb', [1, 2, 3, 4, 5]],
    ['----', [1, 2, 3]],
    ['------', [1, 2, 3, 4, 5]],
  ])('are spread over the racks %s, without a majority in one rack if possible', (racks, expected) => {
    expect(votersAfterJoins(racks)).toEqual(expected)
  })

  it('are limited to the largest odd number within the maximum', () => {
    expect(votersAfterJoins('aabbc', 4)).toEqual([1, 3, 5])
    expect(votersAfterJoins('--------', 7)).toHaveLength(7)
  })

  it('stay five while two of five brokers are fenced', () => {
    const present = [1, 2, 3, 4, 5].map((id) => voter(id))
    const brokers = new Map([1, 2, 3, 4, 5].map((id) => [id, broker(id, { isFenced: id > 3 })]))
    expect(metadataVotersOf({ brokers }, present, 5)).toBe(present)
  })

  it('are fewer once one is unregistered', () => {
    expect(voters([voter(1), voter(2), voter(3)], broker(2), broker(3))).toEqual([voter(2)])
  })
})
