import { expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { ClusterKey } from './cluster-key.ts'

const KEY = Buffer.alloc(32, 7)

it('generates the cluster key once and reuses it', async () => {
  const store = new MemoryAccessStore()
  const key = new ClusterKey(store, new ManualEnvironment(), silentLogger)
  await key.ensure()
  const first = key.bytes
  expect(first).toHaveLength(32)
  const other = new ClusterKey(store, new ManualEnvironment(), silentLogger)
  await other.ensure()
  expect(other.bytes).toEqual(first)
})

it('a lagging broker does not overwrite the cluster key', async () => {
  const store = new MemoryAccessStore()
  store.subscribe((_table, name) => {
    // Writing the marker entry makes the broker catch up on all earlier writes.
    if (name === 'mark')
      void store.change([{ table: 'cluster-key', name: 'key', fields: [['key', KEY.toString('base64')]] }])
  })
  const key = new ClusterKey(store, new ManualEnvironment(), silentLogger)
  await key.ensure()
  expect(key.bytes).toEqual(KEY)
})

it('rotations replace the key but not the secret behind the salts of unknown users', async () => {
  const key = new ClusterKey(new MemoryAccessStore(), new ManualEnvironment(), silentLogger)
  await key.ensure()
  const { decoySecret } = key
  for (let round = 0; round < 2; round++) {
    const before = key.bytes
    expect(await key.rotate()).toBeNull()
    expect(key.bytes).not.toEqual(before)
    expect(key.decoySecret).toEqual(decoySecret)
  }
})
