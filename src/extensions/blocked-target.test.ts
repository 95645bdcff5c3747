import { expect, it } from 'vitest'
import { MemoryMachineLog } from '../../test/support/memory-machine-log.ts'
import { promisesSettled } from '../../test/support/turns.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import type { Owner } from '../base/owner.ts'
import type { Uuid } from '../base/uuid.ts'
import type { EventCodec } from '../machine/machine.ts'
import { MomentService } from '../machine/moments/moment-service.ts'
import { MemoryBudget } from '../machine/system/memory-budget.ts'
import { packedEvents } from '../machine/system/packed-events.ts'
import { OPEN_ACCESS } from '../machine/system/service-access.ts'
import { SystemHost } from '../machine/system/system-host.ts'
import type { BeginSystem } from '../machine/system/system-machine.ts'
import { SYSTEM_SIZES } from '../machine/system/system-sizes.ts'
import { decodeRecords } from '../protocol/records.ts'
import { delayedCodec } from './delayed/delayed-event.ts'
import { DelayedMachine } from './delayed/machine.ts'
import type { Definition } from './scheduler/definition.ts'
import { SchedulerMachine } from './scheduler/machine.ts'

const OUTBOX_BYTES = 200_000
const VALUE = 'x'.repeat(10_000)

const idOf = (topic: string) => topic.padEnd(16).slice(0, 16) as Uuid

/** Hosts a machine whose target topic `dead` accepts nothing until `recover`. The delay topic with the id of T delivers to T. */
async function hosted<Command, Event, Reply, Query>(
  begin: BeginSystem<Command, Event, Reply, Query>,
  codec: EventCodec<Event>,
  {
    deadPartitions = 1,
    lookupMs = 0,
    outboxBytesMax = OUTBOX_BYTES,
    userPercent = 100,
    batchBytesMax = 8_000_000,
  } = {},
) {
  const environment = new ManualEnvironment()
  const keys = { dead: [] as string[], healthy: [] as string[] }
  let isDead = true
  const config = {
    totalBytes: () => OUTBOX_BYTES * 2,
    fraction: () => 1,
    userPercent: () => userPercent,
    resourcePercent: () => 100,
  }
  const host = new SystemHost<Command, Event, Reply, Query>({
    name: 'test',
    topic: { ensure: async () => true, partitionCount: () => 1 },
    codec,
    begin,
    access: OPEN_ACCESS,
    routeOf: (topic, { key }) => ({
      topicId: idOf(topic),
      partition: topic === 'dead' && deadPartitions > 1 ? Number(String(key)) % deadPartitions : 0,
    }),
    targets: {
      newProducerId: async () => 1,
      async deliver({ topicId }, batch) {
        if (topicId.startsWith('dead') && isDead) return { kind: 'unavailable' }
        const topic = topicId.trim()
        if (topic === 'dead' || topic === 'healthy')
          for (const { key } of decodeRecords(batch)) keys[topic].push(String(key))
        return { kind: 'committed' }
      },
    },
    lookups: {
      find: async (source, offsets) => ({
        endOffset: Number.MAX_SAFE_INTEGER,
        records: offsets.map((offset) => {
          const record = { key: Buffer.from(String(offset)), value: Buffer.from(VALUE), headers: [] }
          return { ...record, source, topic: 'delay', offset, timestamp: 0 }
        }),
      }),
      configOf: (topicId) => ({ isCounted: false, delayedTarget: topicId.trim() }),
      passBarrier: async () =>
        lookupMs === 0 || new Promise((resolve) => environment.setTimer(lookupMs, () => resolve(true))),
      makeTopic: () => {},
    },
    isDeleted: async () => false,
    agendas: new MomentService({ environment, logger: silentLogger, blocks: null }),
    environment,
    logger: silentLogger,
    batchBytesMax,
    sizes: { ...SYSTEM_SIZES, outboxBytesMax },
    budget: new MemoryBudget('test', 1, config, { outbox: 50 }),
  })
  await host.lead(0, new MemoryMachineLog())
  const pass = async (seconds: number) => {
    for (let step = 0; step < seconds * 20; step++) {
      environment.advance(50)
      await promisesSettled()
    }
  }
  const recover = () => {
    isDead = false
  }
  /** Adds delayed records for `topic`, due `gapMs` apart. Returns their keys. */
  const delay = (topic: string, count: number, gapMs: number) => {
    const offsets = Array.from({ length: count }, (_, offset) => offset)
    const room = { topicId: idOf(topic), partition: 0 }
    const rows = offsets.flatMap((offset) => [offset, environment.wallMs() + gapMs * offset])
    const digest = [{ kind: 'waiting', room, topic, rows, ids: [] }]
    void host.take(0, { source: room, fromOffset: 0, endOffset: count, startOffset: 0, records: [], digest })
    return offsets.map(String)
  }
  return { host, keys, pass, recover, delay }
}

it('a dead target stops only its own schedules, and they continue when it recovers', async () => {
  const { host, keys, pass, recover } = await hosted((agenda) => new SchedulerMachine(agenda), packedEvents())
  const schedules = ['dead', 'healthy'].map((topic) => ({
    id: topic,
    definition: { pattern: '@every 1s', target: { topic, value: VALUE } },
    endMs: null,
  }))
  const put = host.submit('', { kind: 'put', schedules })
  await pass(30)
  expect(await put).toMatchObject({ kind: 'put' })
  expect(keys.healthy.length).toBeGreaterThanOrEqual(29)
  expect(host.blockedTargetCount()).toBe(1)
  expect(await host.query('', { kind: 'show', id: 'dead' })).toMatchObject({
    state: { waitsFor: expect.stringContaining('outbox') },
  })
  recover()
  await pass(12)
  expect(keys.dead.length).toBe(keys.healthy.length)
})

it('a dead target stops only its own delayed records, and they arrive once and in order when it recovers', async () => {
  const { keys, pass, recover, delay } = await hosted((agenda) => new DelayedMachine(agenda), delayedCodec)
  const dead = delay('dead', 100, 100)
  const healthy = delay('healthy', 100, 100)
  await pass(11)
  expect(keys).toEqual({ dead: [], healthy })
  recover()
  await pass(10)
  expect(keys.dead).toEqual(dead)
})

it('delayed records that become due during a recovery do not overtake the postponed ones', async () => {
  const { keys, pass, recover, delay } = await hosted((agenda) => new DelayedMachine(agenda), delayedCodec, {
    lookupMs: 100,
  })
  const dead = delay('dead', 150, 100)
  await pass(4)
  recover()
  await pass(20)
  expect(keys.dead).toEqual(dead)
})

it('a dead topic with many partitions does not fill the outbox', async () => {
  const { keys, pass, recover, delay } = await hosted((agenda) => new DelayedMachine(agenda), delayedCodec, {
    deadPartitions: 100,
    outboxBytesMax: 4 * OUTBOX_BYTES,
  })
  const dead = delay('dead', 100, 10)
  const healthy = delay('healthy', 100, 100)
  await pass(11)
  expect(keys).toEqual({ dead: [], healthy })
  recover()
  await pass(10)
  expect(keys.dead.toSorted()).toEqual(dead.toSorted())
})

/** Hosts a scheduler in which ann runs a schedule every second, and mallory has these schedules. */
async function sharedScheduler(definitions: readonly Definition[]) {
  const options = { userPercent: 50, outboxBytesMax: 4 * OUTBOX_BYTES, batchBytesMax: OUTBOX_BYTES }
  const rig = await hosted((agenda) => new SchedulerMachine(agenda), packedEvents(), options)
  const put = (name: string, definition: Definition, index: number) => {
    const owner = { name } as Owner
    const schedules = [{ id: `${name}${index}`, definition, owner, endMs: null }]
    void rig.host.submit('', { kind: 'put', schedules })
  }
  put('ann', { pattern: '@every 1s', target: { topic: 'healthy' } }, 0)
  for (const [index, definition] of definitions.entries()) put('mallory', definition, index)
  return rig
}

it("one user's many dead targets do not stop the schedules of another", async () => {
  const { keys, pass } = await sharedScheduler(
    Array.from({ length: 100 }, (_, index) => ({
      pattern: '@every 1s',
      target: { topic: `dead${index}`, value: VALUE },
    })),
  )
  await pass(10)
  expect(keys.healthy.length).toBeGreaterThanOrEqual(9)
})

it('a burst of triggers does not fill the outbox before its target is found stalled', async () => {
  const { host, keys, pass } = await sharedScheduler([
    { pattern: '@manually', target: { topic: 'dead', value: VALUE } },
  ])
  for (let count = 0; count < 100; count++)
    void host.submit('', { kind: 'trigger', id: 'mallory0' }, null, undefined, undefined, 'mallory')
  await pass(10)
  expect(keys.healthy.length).toBeGreaterThanOrEqual(9)
  expect([...host.machines()][0]!.outbox.byteLength).toBeLessThan(OUTBOX_BYTES / 2)
})

it("one user's dead letters for an unavailable topic do not stop the schedules of another", async () => {
  const failing: Definition = {
    pattern: '@every 1s',
    target: { worker: 'absent', value: VALUE },
    deadline_ms: 500,
    dead_letter: 'dead',
  }
  const { keys, pass } = await sharedScheduler(Array.from({ length: 100 }, () => failing))
  await pass(10)
  expect(keys.healthy.length).toBeGreaterThanOrEqual(9)
})
