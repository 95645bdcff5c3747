import { expect, it } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { SkewedEnvironment } from '../../../test/support/fakes/skewed-environment.ts'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { appendTimeMs, calendarMs, expiryMs, ManualEnvironment } from '../../base/environment.ts'
import { ClockFile } from '../../storage/directory/clock-file.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { PeerRequestError, peerUnreachableError } from '../peers/peer-requests.ts'
import { ClusterClock } from './cluster-clock.ts'

const DAY_MS = 86_400_000
const PAUSED = 'paused'

type Handler = (body: unknown, from: number) => Promise<unknown>

/** Brokers whose system clocks are wrong by the given number of days. null: registered, but not running. */
async function startCluster(...skewDays: readonly (number | null)[]) {
  const time = new ManualEnvironment()
  const handlers = new Map<number, Handler>()
  let requestCount = 0
  const brokers: { clock: ClusterClock; system: SkewedEnvironment; lines: readonly string[] }[] = []
  const disk = new MemoryFileSystem()
  const start = async (node: number, days: number) => {
    const { logger, lines } = recordingLogger('info')
    const system = new SkewedEnvironment(time, days * DAY_MS)
    const clock = new ClusterClock(system, logger)
    await brokers[node]?.clock.close()
    brokers[node] = { clock, system, lines }
    clock.serve({
      serve: (_name, _shape, handler) => void handlers.set(node, handler as Handler),
      request: async (other, name, body) => {
        requestCount++
        const handler = await handlers.get(other)
        if (handler === undefined) throw peerUnreachableError(name)
        return handler(body, node)
      },
    })
    const others = [...skewDays.keys()].filter((other) => other !== node)
    for (const other of others) void clock.sample(other)
    await disk.makeDirectory(`/${node}`)
    await clock.open(new ClockFile(disk, `/${node}`), () => DAY_MS)
    await clock.trackBrokers(
      () => others,
      (other) => skewDays[other] === null,
    )
  }
  const poll = async (ms = 2000) => {
    time.advance(ms)
    await promisesSettled()
  }
  for (const [node, days] of skewDays.entries()) if (days !== null) await start(node, days)
  await poll()
  const inDays = (ms: number) => (ms - time.wallMs()) / DAY_MS
  const mapClocks = <Value>(read: (clock: ClusterClock) => Value) => brokers.map(({ clock }) => read(clock))
  return {
    brokers,
    start,
    poll,
    requestCount: () => requestCount,
    /** Makes the next request to a broker time out. */
    stall: (node: number) => {
      const handler = handlers.get(node)!
      handlers.set(node, () => {
        handlers.set(node, handler)
        return Promise.reject(new PeerRequestError('timed-out', 'timed out'))
      })
    },
    disconnect: (node: number) => handlers.delete(node),
    set: (node: number, days: number) => {
      brokers[node]!.system.skewMs = days * DAY_MS
    },
    times: () => mapClocks(({ environment }) => inDays(environment.wallMs())),
    calendars: () => mapClocks(({ environment }) => inDays(calendarMs(environment))),
    stamps: (producerDays = -365) =>
      mapClocks(({ environment }) =>
        inDays(appendTimeMs(environment, time.wallMs() + producerDays * DAY_MS)),
      ),
    expiries: () =>
      mapClocks(({ environment }) => (expiryMs(environment) ? inDays(expiryMs(environment)) : PAUSED)),
    problems: () => mapClocks(({ problem }) => problem),
  }
}

it('ignores a backward step of a single broker for a day, also across restarts', async () => {
  const { set, start, poll, times, calendars, expiries, problems } = await startCluster(30)
  set(0, -2)
  expect([times(), calendars(), expiries(), problems()]).toEqual([[30], [-2], [-2], [null]])
  await poll(DAY_MS / 2)
  await start(0, -2)
  expect(times()).toEqual([30])
  await poll(DAY_MS / 2)
  await poll()
  expect([times(), calendars()]).toEqual([[-2], [-2]])
})

it('follows a single broker whose clock steps forward and returns', async () => {
  const { set, times } = await startCluster(0)
  for (const days of [30, 0]) {
    set(0, days)
    expect(times()).toEqual([days])
  }
})

it('sends one request per poll while the clocks agree, and all brokers still see a step in one poll', async () => {
  const { set, poll, requestCount, expiries } = await startCluster(0, 0, 0, 0, 0, 0)
  await poll()
  const countBefore = requestCount()
  await poll()
  expect(requestCount() - countBefore).toBe(6)
  set(3, -2)
  await poll()
  expect(expiries()).toEqual([-2, -2, -2, PAUSED, -2, -2])
  set(3, 0)
  await poll()
  expect(expiries()).toEqual([0, 0, 0, 0, 0, 0])
})

it('corrects and reports a clock that is ahead from the start, until it is fixed', async () => {
  const { brokers, set, poll, times, expiries, problems } = await startCluster(0, 0, 30)
  expect(times()).toEqual([0, 0, 0])
  expect(expiries()).toEqual([0, 0, PAUSED])
  expect(problems()).toEqual([null, null, expect.stringContaining('2592000 s ahead of the cluster time')])
  expect(brokers[2]!.clock.skewMs).toBe(30 * DAY_MS)
  set(2, 0)
  expect([times(), expiries()]).toEqual([
    [0, 0, 0],
    [0, 0, 0],
  ])
  await poll()
  expect(brokers[2]!.lines).toEqual([
    expect.stringContaining('detected a clock problem'),
    expect.stringContaining('agrees with the other brokers again'),
  ])
})

it('ignores a step at once, without waiting for a poll', async () => {
  const { set, times, stamps, expiries } = await startCluster(0, 0, 0)
  set(0, 30)
  set(1, -30)
  expect([times(), stamps(), expiries()]).toEqual([
    [0, 0, 0],
    [0, 0, 0],
    [PAUSED, PAUSED, 0],
  ])
})

it('follows a step of all clocks without reporting it', async () => {
  const { brokers, set, poll, times } = await startCluster(0, 0, 0)
  for (const node of [0, 1, 2]) set(node, 1)
  await poll()
  expect(times()).toEqual([1, 1, 1])
  expect(brokers.flatMap(({ lines }) => lines)).toEqual([])
})

it('expires nothing early if the majority is ahead, until the correct clock has been gone for an hour', async () => {
  const { poll, disconnect, expiries } = await startCluster(30, 30, 0)
  expect(expiries()).toEqual([0, 0, PAUSED])
  disconnect(2)
  await poll(3_500_000)
  expect(expiries()[0]).toBe(0)
  await poll(200_000)
  expect(expiries()[0]).toBe(30)
})

it('takes the cluster time from the other of two brokers after a restart with a wrong clock', async () => {
  const { start, poll, times, expiries } = await startCluster(0, 0)
  await start(1, 30)
  expect(times()).toEqual([0, 0])
  await poll()
  expect(expiries()).toEqual([0, PAUSED])
})

it('expires by the earlier and stamps by the later clock if two brokers never agreed', async () => {
  const { times, stamps, expiries, problems } = await startCluster(0, 30)
  expect([times(), stamps(), expiries()]).toEqual([
    [0, 0],
    [30, 30],
    [PAUSED, PAUSED],
  ])
  expect(problems()).toEqual([expect.stringContaining('s behind'), expect.stringContaining('s ahead of')])
})

it.each([[[0, 30, null]], [[0, -30, null]], [[0, 1 / 1024]], [[-30, 0, 30, null, null]]])(
  'stamps by the clock that the producer confirms if the brokers never agreed: %j',
  async (skewDays) => {
    const { stamps } = await startCluster(...skewDays)
    expect(new Set(stamps(-20_000 / DAY_MS))).toEqual(new Set([0]))
  },
)

it('lets no producer confirm a clock that is known to be wrong', async () => {
  expect((await startCluster(0, 0, -30)).stamps(-30)).toEqual([0, 0, 0])
  const { start, disconnect, stamps } = await startCluster(0, 0)
  disconnect(1)
  await start(0, -30)
  expect(stamps(-30)).toEqual([0, 0])
})

it.each(['running', 'restarted'])(
  'warns once of late TTLs when a %s broker gives up a fast time',
  async (how) => {
    const { brokers, set, start, poll } = await startCluster(0)
    set(0, 30)
    await poll()
    if (how === 'running') set(0, 0)
    else await start(0, 0)
    await poll(DAY_MS)
    await poll()
    expect(brokers[0]!.lines.filter((line) => line.includes('will end late'))).toEqual([
      expect.stringContaining(`${30 * DAY_MS}`),
    ])
  },
)

it('expires nothing before a majority has confirmed the clock', async () => {
  const { start, poll, expiries, problems } = await startCluster(30, 30, null, null, null)
  expect([expiries(), problems()]).toEqual([
    [PAUSED, PAUSED],
    [null, null],
  ])
  await poll(60_000)
  expect(problems()[0]).toContain('cannot be compared')
  await start(2, 30)
  await poll()
  expect(expiries()).toEqual([30, 30, 30])
})

it('does not start on a wrong clock because the first samples timed out', async () => {
  const { start, stall, times } = await startCluster(0, 0, 0)
  stall(0)
  stall(1)
  await start(2, 30)
  expect(times()).toEqual([0, 0, 0])
})

it.each([[[0, null]], [[0, 0, null, null, null]]])(
  'resumes expiry an hour after a start without the fenced brokers: %j',
  async (skewDays) => {
    const { poll, set, times, expiries, problems } = await startCluster(...skewDays)
    await poll(3_500_000)
    expect(expiries()[0]).toBe(PAUSED)
    await poll(200_000)
    await poll()
    expect([expiries()[0], problems()[0]]).toEqual([0, null])
    set(0, 30)
    expect([times()[0], expiries()[0]]).toEqual([0, PAUSED])
  },
)

it('never trusts one of two running brokers whose clocks disagree', async () => {
  const { poll, expiries } = await startCluster(0, 30, null)
  await poll(3_700_000)
  await poll()
  expect(expiries()).toEqual([PAUSED, PAUSED])
})

it('delays all expiry for an hour after the clock of a single broker steps forward', async () => {
  const { brokers, poll } = await startCluster(0)
  const { clock, system } = brokers[0]!
  const beforeMs = system.wallMs()
  system.skewMs = 30 * DAY_MS
  expect(expiryMs(clock.environment)).toBe(beforeMs)
  await poll(3_600_000)
  expect(expiryMs(clock.environment)).toBe(system.wallMs())
})
