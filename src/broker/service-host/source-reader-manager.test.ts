import { expect, it } from 'vitest'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import { UNRESTRICTED_ACCESS } from '../../state-machine/service/service-access.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import type { SourceDependencies } from './partition-leader-query.ts'
import { SourceReaderManager } from './source-reader-manager.ts'

it('starts one source partition reader per event loop iteration', async () => {
  const topicId = 'a topic with 16b' as Uuid
  const queried: number[] = []
  const service = {
    partitionCount: 1,
    storeLimit: async () => true,
    positionOf: async (_partition: number, source: PartitionId) => {
      queried.push(source.partition)
      return { source, offset: 0, missed: 0 }
    },
  } as unknown as InputClient
  const partitionOf = (index: number) => ({
    topic: 'words',
    topicId,
    index,
    log: { startOffset: 0 },
    config: { mirror: null },
    replica: { lastStableOffset: 0, onCommit: () => () => {}, isReadyLeader: true },
  })
  const environment = new ManualEnvironment()
  const registry = { partitions: () => [0, 1, 2, 3, 4].map(partitionOf), onLeadership: () => () => {} }
  const metadata = { subscribe: () => () => {} }
  const dependencies = { metadata, registry, environment } as unknown as SourceDependencies
  const readers = new SourceReaderManager(
    service,
    { ensure: async () => true, partitionCount: () => 1 },
    { reads: () => true, createDigest: null!, definitionOf: null! },
    { ...dependencies, access: UNRESTRICTED_ACCESS },
  )
  readers.start()
  for (const startedCount of [1, 2, 3, 4, 5]) {
    await promisesSettled()
    expect(queried).toHaveLength(startedCount)
    environment.advance(0)
  }
  readers.close()
})
