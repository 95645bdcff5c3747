import { expect, it } from 'vitest'
import { promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import { OPEN_ACCESS } from '../../machine/system/service-access.ts'
import type { OpenSystem } from '../../machine/system/system.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { SourceReaders, type SourceSurroundings } from './source-readers.ts'

it('the partitions of a large source are begun in turns of the event loop', async () => {
  const topicId = 'a topic with 16b' as Uuid
  const asked: number[] = []
  const system = {
    partitionCount: 1,
    storeLimit: async () => true,
    positionOf: async (_partition: number, source: PartitionId) => {
      asked.push(source.partition)
      return { source, offset: 0, missed: 0 }
    },
  } as unknown as OpenSystem
  const partitionOf = (index: number) => ({
    topic: 'words',
    topicId,
    index,
    log: { startOffset: 0 },
    replica: { lastStableOffset: 0, onCommit: () => () => {}, isLed: true },
  })
  const environment = new ManualEnvironment()
  const registry = { partitions: () => [0, 1, 2, 3, 4].map(partitionOf), onLeadership: () => () => {} }
  const metadata = { subscribe: () => () => {} }
  const around = { metadata, registry, environment } as unknown as SourceSurroundings
  const readers = new SourceReaders(
    system,
    { ensure: async () => true, partitionCount: () => 1 },
    { reads: () => true, keyOf: () => null, definitionOf: null!, startsAt: 'earliest' },
    { ...around, access: OPEN_ACCESS },
  )
  readers.start()
  for (const begun of [1, 2, 3, 4, 5]) {
    await promisesSettled()
    expect(asked).toHaveLength(begun)
    environment.advance(0)
  }
  readers.close()
})
