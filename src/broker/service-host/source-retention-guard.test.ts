import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { SourceStart } from '../../state-machine/service/adapter/adapter-command.ts'
import { planConfigChanges } from '../metadata/config-validation.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import { SourceRetentionGuard } from './source-retention-guard.ts'

const HOUR_MS = 3_600_000

/** Stubs a partition that has expired records and is not currently a source of the service. */
function createFixture(responses: (number | null)[]) {
  const environment = new ManualEnvironment()
  const queries: SourceStart[] = []
  const service = {
    partitionCount: 4,
    partitionOf: () => 3,
    isDrained: async () => true,
    neededByAny: async () => null,
    neededFrom: async (_key: string, start: SourceStart) => {
      queries.push(start)
      return responses.shift() ?? null
    },
  }
  const sources = {
    reads: (_topic: string, config: object) => 'delayedTarget' in config,
    definitionOf: null!,
    ownerOf: () => 'a',
    createDigest: null!,
  } as const
  const readers = {
    isReading: () => readers.areBehind,
    areBehind: false,
    isUnchecked: () => false,
    firstUnreadOffset: () => null,
  }
  const guard = new SourceRetentionGuard(service, sources, readers, environment)
  const log = { startOffset: 0, wantedStart: 9, startOffsetAfterRetention: () => log.wantedStart }
  const partition = { config: {}, log, replica: { isReadyLeader: true } }
  return {
    environment,
    queries,
    service,
    partition,
    log,
    readers,
    configure: (config: object) => {
      partition.config = config
      guard.onConfigChanged(partition as unknown as Partition)
    },
    from: () => guard.firstNeededOffset(partition as unknown as Partition),
    compactedTo: () => guard.compactionLimit(partition as unknown as Partition),
  }
}

it('queries a service about a former source until it needs no more records', async () => {
  const { queries, partition, from } = createFixture([7, Number.POSITIVE_INFINITY, 3])
  expect([await from(), await from()]).toEqual([7, Number.POSITIVE_INFINITY])
  expect(from()).toBeNull()
  expect(queries).toMatchObject([{ isFormer: true, desiredStartOffset: 9 }, {}])
  // A config change may have made the topic a source in the meantime.
  partition.config = {}
  expect(await from()).toBe(3)
})

it('an unavailable service delays retention of non-source topics for an hour', async () => {
  const unavailable = createFixture([])
  expect([await unavailable.from(), await unavailable.from()]).toEqual([0, 0])
  expect(unavailable.queries).toHaveLength(1)
  unavailable.environment.advance(HOUR_MS)
  expect(unavailable.from()).toBeNull()
  const holding = createFixture([7])
  await holding.from()
  holding.environment.advance(HOUR_MS)
  expect(await holding.from()).toBe(0)
})

it('queries the service again when records expire long after a failed query', async () => {
  const { environment, log, from } = createFixture([null, 7])
  log.wantedStart = 0
  expect(await from()).toBe(0)
  environment.advance(2 * HOUR_MS)
  log.wantedStart = 9
  expect(await from()).toBe(7)
})

it('compaction queries the service on followers too, without proposing a new start offset', async () => {
  const { queries, partition, compactedTo } = createFixture([7, Number.POSITIVE_INFINITY])
  partition.replica.isReadyLeader = false
  expect([await compactedTo(), await compactedTo()]).toEqual([7, Number.POSITIVE_INFINITY])
  expect(compactedTo()).toBeNull()
  expect(queries[0]).toMatchObject({ startOffset: 0, desiredStartOffset: 0 })
})

it('a service that was never started does not delay retention', () => {
  const { service, from } = createFixture([])
  service.partitionCount = 0
  expect(from()).toBeNull()
})

it('keeps records written before a source was disabled until they are read', async () => {
  const { queries, readers, from } = createFixture([5, 7])
  readers.areBehind = true
  expect(await from()).toBe(5)
  readers.areBehind = false
  expect(await from()).toBe(7)
  expect(queries).toMatchObject([{ isFormer: false }, { isFormer: true }])
})

it.each(['after', 'during'])('a config that is set and removed %s a query is not missed', async (when) => {
  const { configure, from } = createFixture([Number.POSITIVE_INFINITY, 7])
  const first = from()
  if (when === 'after') await first
  configure({ delayedTarget: 'target' })
  configure({})
  await first
  configure({})
  expect(await from()).toBe(7)
})

it('a failed early query does not delay retention', async () => {
  const { log, from } = createFixture([null, Number.POSITIVE_INFINITY])
  log.wantedStart = 0
  await from()
  log.wantedStart = 9
  expect(await from()).toBe(Number.POSITIVE_INFINITY)
})

it.each([
  ['delayed.target', 'out'],
  ['counter.enable', 'true'],
])('retention never gives up on an unavailable service after %s was removed', async (name, value) => {
  const configs = new Map<string, string>()
  for (const operation of ['set', 'delete'] as const) {
    const changes = [{ name, operation, value }]
    const planned = planConfigChanges({ resource: 'topic', name: 'in', replace: false, changes }, configs)
    for (const [key, text] of 'changes' in planned ? planned.changes : [])
      if (text === null) configs.delete(key)
      else configs.set(key, text)
  }
  const config = topicConfigOf(configs, { configuredText: () => null })
  const { configure, environment, from, compactedTo } = createFixture([
    null,
    null,
    null,
    Number.POSITIVE_INFINITY,
  ])
  configure(config)
  for (const neededFrom of [from, from, compactedTo]) {
    expect(await neededFrom()).toBe(0)
    environment.advance(2 * HOUR_MS)
  }
  await from()
  expect(from()).toBeNull()
})
