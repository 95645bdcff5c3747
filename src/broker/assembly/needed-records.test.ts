import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { SourceStart } from '../../machine/system/shell-command.ts'
import { plannedChanges } from '../metadata/config-rules.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import { NeededRecords } from './needed-records.ts'

const HOUR_MS = 3_600_000

/** A partition that its system does not read, and of which retention would delete something. */
function rig(answers: (number | null)[]) {
  const environment = new ManualEnvironment()
  const asked: SourceStart[] = []
  const system = {
    partitionCount: 4,
    partitionOf: () => 3,
    isDrained: async () => true,
    neededByAny: async () => null,
    neededFrom: async (_key: string, start: SourceStart) => {
      asked.push(start)
      return answers.shift() ?? null
    },
  }
  const sources = {
    reads: (_topic: string, config: object) => 'delayedTarget' in config,
    definitionOf: null!,
    startsAt: 'earliest',
    ownerOf: () => 'a',
    beginDigest: null!,
  } as const
  const readers = {
    isReading: () => readers.areBehind,
    areBehind: false,
    isUnchecked: () => false,
    unreadFrom: () => null,
  }
  const needed = new NeededRecords(system, sources, readers, environment)
  const log = { startOffset: 0, wantedStart: 9, retainedFrom: () => log.wantedStart }
  const partition = { config: {}, log, replica: { isLed: true } }
  return {
    environment,
    asked,
    system,
    partition,
    log,
    readers,
    configure: (config: object) => {
      partition.config = config
      needed.configChanged(partition as unknown as Partition)
    },
    from: () => needed.from(partition as unknown as Partition),
    compactedTo: () => needed.compactedTo(partition as unknown as Partition),
  }
}

it('a system is asked about a topic that it does not read until it needs nothing there', async () => {
  const { asked, partition, from } = rig([7, Number.POSITIVE_INFINITY, 3])
  expect([await from(), await from()]).toEqual([7, Number.POSITIVE_INFINITY])
  expect(from()).toBeNull()
  expect(asked).toMatchObject([{ isFormer: true, wantedStart: 9 }, {}])
  // It may have read it under that.
  partition.config = {}
  expect(await from()).toBe(3)
})

it('a system that can not answer holds up the retention of topics that it does not read for an hour', async () => {
  const silent = rig([])
  expect([await silent.from(), await silent.from()]).toEqual([0, 0])
  expect(silent.asked).toHaveLength(1)
  silent.environment.advance(HOUR_MS)
  expect(silent.from()).toBeNull()
  const holding = rig([7])
  await holding.from()
  holding.environment.advance(HOUR_MS)
  expect(await holding.from()).toBe(0)
})

it('a system is asked when there is something to delete, however late that is', async () => {
  const { environment, log, from } = rig([null, 7])
  log.wantedStart = 0
  expect(await from()).toBe(0)
  environment.advance(2 * HOUR_MS)
  log.wantedStart = 9
  expect(await from()).toBe(7)
})

it('compaction hears on each broker what is needed, and asks for no room', async () => {
  const { asked, partition, compactedTo } = rig([7, Number.POSITIVE_INFINITY])
  partition.replica.isLed = false
  expect([await compactedTo(), await compactedTo()]).toEqual([7, Number.POSITIVE_INFINITY])
  expect(compactedTo()).toBeNull()
  expect(asked[0]).toMatchObject({ startOffset: 0, wantedStart: 0 })
})

it('a system that has never begun holds up nothing', () => {
  const { system, from } = rig([])
  system.partitionCount = 0
  expect(from()).toBeNull()
})

it('what came before a system was told to read no more is needed until it has been read', async () => {
  const { asked, readers, from } = rig([5, 7])
  readers.areBehind = true
  expect(await from()).toBe(5)
  readers.areBehind = false
  expect(await from()).toBe(7)
  expect(asked).toMatchObject([{ isFormer: false }, { isFormer: true }])
})

it.each(['after', 'during'])('a config that is set and removed %s a query is not missed', async (when) => {
  const { configure, from } = rig([Number.POSITIVE_INFINITY, 7])
  const first = from()
  if (when === 'after') await first
  configure({ delayedTarget: 'target' })
  configure({})
  await first
  configure({})
  expect(await from()).toBe(7)
})

it('a failed early query does not delay retention', async () => {
  const { log, from } = rig([null, Number.POSITIVE_INFINITY])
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
    const planned = plannedChanges({ resource: 'topic', name: 'in', replace: false, changes }, configs)
    for (const [key, text] of 'changes' in planned ? planned.changes : [])
      if (text === null) configs.delete(key)
      else configs.set(key, text)
  }
  const { delayedTarget: _, ...config } = topicConfigOf(configs, { setText: () => null })
  const { configure, environment, from, compactedTo } = rig([null, null, null, Number.POSITIVE_INFINITY])
  configure(config)
  for (const neededFrom of [from, from, compactedTo]) {
    expect(await neededFrom()).toBe(0)
    environment.advance(2 * HOUR_MS)
  }
  await from()
  expect(from()).toBeNull()
})
