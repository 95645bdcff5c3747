import { expect, it } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import { promisesSettled } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import type { Uuid } from '../base/uuid.ts'
import type { Owner } from '../model/security/owner.ts'
import { decodeRecords } from '../protocol/records.ts'
import { ServiceHost } from '../state-machine/service/host/service-host.ts'
import { DEFAULT_SERVICE_SIZES } from '../state-machine/service/host/service-size-limits.ts'
import { MemoryBudget, ONE_REPLICA } from '../state-machine/service/memory-budget.ts'
import { messagePackCodec } from '../state-machine/service/message-pack-codec.ts'
import { UNRESTRICTED_ACCESS } from '../state-machine/service/service-access.ts'
import type { MachineFactory, ServiceMachine } from '../state-machine/service/service-machine.ts'
import type { EventCodec } from '../state-machine/state-machine.ts'
import { TimerService } from '../state-machine/timers/timer-service.ts'
import { delayedCodec } from './delayed/state/delayed-event.ts'
import { DelayedMachine } from './delayed/state/delayed-machine.ts'
import type { ScheduleDefinition } from './scheduler/definition.ts'
import { SchedulerMachine } from './scheduler/state/scheduler-machine.ts'

const OUTPUT_BYTES = 200_000
const VALUE = 'x'.repeat(10_000)

const idOf = (topic: string) => topic.padEnd(16).slice(0, 16) as Uuid

/**
 * Hosts a state machine whose target topic `dead` is unavailable until `recover` is called. A delay topic
 * with the ID `idOf(T)` delivers to topic T.
 */
async function hostMachine<Command, Event, Reply, Query>(
  createMachine: MachineFactory<ServiceMachine<Command, Event, Reply, Query>>,
  codec: EventCodec<Event>,
  {
    deadPartitions = 1,
    lookupMs = 0,
    outputBytesMax = OUTPUT_BYTES,
    userPercent = 100,
    batchBytesMax = 8_000_000,
  } = {},
) {
  const environment = new ManualEnvironment()
  const keys = { dead: [] as string[], healthy: [] as string[] }
  let isDead = true
  const config = {
    totalBytes: () => OUTPUT_BYTES * 2,
    fraction: () => 1,
    userPercent: () => userPercent,
    resourcePercent: () => 100,
  }
  const host = new ServiceHost<Command, Event, Reply, Query>({
    name: 'test',
    topic: { ensure: async () => true, partitionCount: () => 1 },
    codec,
    createMachine,
    access: UNRESTRICTED_ACCESS,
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
          return { ...record, source, topic: 'delay', offset, leaderEpoch: 1, timestamp: 0 }
        }),
      }),
      configOf: (topicId) => ({ sourceValues: { 'delayed.target': topicId.trim() } }),
      passBarrier: async () =>
        lookupMs === 0 || new Promise((resolve) => environment.setTimer(lookupMs, () => resolve(true))),
      createTopic: () => {},
    },
    isDeleted: async () => false,
    timerService: new TimerService({ environment, logger: silentLogger, blocks: null }),
    environment,
    logger: silentLogger,
    batchBytesMax,
    sizes: { ...DEFAULT_SERVICE_SIZES, outputBytesMax },
    budget: new MemoryBudget('test', ONE_REPLICA, config, { output: 50 }),
  })
  await host.partitions.lead(0, new MemoryMachineLog())
  const advance = async (seconds: number) => {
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
    const queue = { topicId: idOf(topic), partition: 0 }
    const rows = offsets.flatMap((offset) => [offset, environment.wallMs() + gapMs * offset])
    const digest = [{ kind: 'pending', queue, topic, rows, scheduleIds: [] }]
    void host.input.consume(0, {
      source: queue,
      fromOffset: 0,
      endOffset: count,
      startOffset: 0,
      digest,
    })
    return offsets.map(String)
  }
  return { host, keys, advance, recover, delay }
}

it('an unavailable target blocks only its own schedules, which resume when it recovers', async () => {
  const { host, keys, advance, recover } = await hostMachine(
    (timerQueue) => new SchedulerMachine(timerQueue),
    messagePackCodec(),
  )
  const schedules = ['dead', 'healthy'].map((topic) => ({
    id: topic,
    definition: { pattern: '@every 1s', target: { topic, value: VALUE } },
    endMs: null,
  }))
  const put = host.port.submit('', { kind: 'put', schedules })
  await advance(30)
  expect(await put).toMatchObject({ kind: 'put' })
  expect(keys.healthy.length).toBeGreaterThanOrEqual(29)
  expect(host.status.blockedTargetCount()).toBe(1)
  expect(await host.port.query('', { kind: 'show', id: 'dead' })).toMatchObject({
    state: { blockedReason: expect.stringContaining('output buffer') },
  })
  recover()
  await advance(12)
  expect(keys.dead.length).toBe(keys.healthy.length)
})

it('an unavailable target blocks only its own delayed records, which arrive once and in order after recovery', async () => {
  const { keys, advance, recover, delay } = await hostMachine(
    (timerQueue) => new DelayedMachine(timerQueue),
    delayedCodec,
  )
  const dead = delay('dead', 100, 100)
  const healthy = delay('healthy', 100, 100)
  await advance(11)
  expect(keys).toEqual({ dead: [], healthy })
  recover()
  await advance(10)
  expect(keys.dead).toEqual(dead)
})

it('delayed records that become due during a recovery do not overtake the postponed ones', async () => {
  const { keys, advance, recover, delay } = await hostMachine(
    (timerQueue) => new DelayedMachine(timerQueue),
    delayedCodec,
    {
      lookupMs: 100,
    },
  )
  const dead = delay('dead', 150, 100)
  await advance(4)
  recover()
  await advance(20)
  expect(keys.dead).toEqual(dead)
})

it('an unavailable topic with many partitions does not fill the output buffer', async () => {
  const { keys, advance, recover, delay } = await hostMachine(
    (timerQueue) => new DelayedMachine(timerQueue),
    delayedCodec,
    {
      deadPartitions: 100,
      outputBytesMax: 4 * OUTPUT_BYTES,
    },
  )
  const dead = delay('dead', 100, 10)
  const healthy = delay('healthy', 100, 100)
  await advance(11)
  expect(keys).toEqual({ dead: [], healthy })
  recover()
  await advance(10)
  expect(keys.dead.toSorted()).toEqual(dead.toSorted())
})

/**
 * Hosts a scheduler shared by two users: ann has a schedule that runs every second, and mallory owns
 * `definitions`.
 */
async function sharedScheduler(definitions: readonly ScheduleDefinition[]) {
  const options = { userPercent: 50, outputBytesMax: 4 * OUTPUT_BYTES, batchBytesMax: OUTPUT_BYTES }
  const fixture = await hostMachine(
    (timerQueue) => new SchedulerMachine(timerQueue),
    messagePackCodec(),
    options,
  )
  const put = (name: string, definition: ScheduleDefinition, index: number) => {
    const owner = { name } as Owner
    const schedules = [{ id: `${name}${index}`, definition, owner, endMs: null }]
    void fixture.host.port.submit('', { kind: 'put', schedules })
  }
  put('ann', { pattern: '@every 1s', target: { topic: 'healthy' } }, 0)
  for (const [index, definition] of definitions.entries()) put('mallory', definition, index)
  return fixture
}

it("one user's unavailable targets do not block another user's schedules", async () => {
  const { keys, advance } = await sharedScheduler(
    Array.from({ length: 100 }, (_, index) => ({
      pattern: '@every 1s',
      target: { topic: `dead${index}`, value: VALUE },
    })),
  )
  await advance(10)
  expect(keys.healthy.length).toBeGreaterThanOrEqual(9)
})

it('a burst of triggers does not fill the output buffer before the stalled target is detected', async () => {
  const { host, keys, advance } = await sharedScheduler([
    { pattern: '@manually', target: { topic: 'dead', value: VALUE } },
  ])
  for (let count = 0; count < 100; count++)
    void host.port.submit(
      '',
      { kind: 'trigger', id: 'mallory0' },
      { principal: { name: 'mallory', scope: null } },
    )
  await advance(10)
  expect(keys.healthy.length).toBeGreaterThanOrEqual(9)
  expect([...host.partitions.machines()][0]!.outputBuffer.byteLength).toBeLessThan(OUTPUT_BYTES / 2)
})
