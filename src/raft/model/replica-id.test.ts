import { describe, expect, it } from 'vitest'
import { uuidFromString } from '../../base/uuid.ts'
import { isReplicaId, isReplicaInDirectory, nodeOfReplica, replicaIdOf } from './replica-id.ts'

const directory = uuidFromString('WDaQ5WweSme_JX9wox9y8g')!
const otherDirectory = uuidFromString('oH176UQURRyAzQosf6Vl1g')!

describe('replica ID', () => {
  it('encodes the broker ID and the directory ID', () => {
    const id = replicaIdOf(12, directory, 7)
    expect(id).toBe('12.WDaQ5WweSme_JX9wox9y8g.7')
    expect([isReplicaId(id), nodeOfReplica(id)]).toEqual([true, 12])
    expect([isReplicaInDirectory(id, directory), isReplicaInDirectory(id, otherDirectory)]).toEqual([
      true,
      false,
    ])
  })

  it('rejects malformed IDs', () => {
    for (const text of [
      '',
      '1',
      '-1',
      '1.',
      '1.short.0',
      '1.WDaQ5WweSme_JX9wox9y8g',
      'a.WDaQ5WweSme_JX9wox9y8g.0',
    ])
      expect(isReplicaId(text)).toBe(false)
  })
})
