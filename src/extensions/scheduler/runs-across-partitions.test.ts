import { expect, it, onTestFinished } from 'vitest'
import type { LeasedJob } from '../../../sdk/javascript/src/generated/paths.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { advanceUntilSettled } from '../../../test/support/runtime/wait.ts'
import { type Environment, ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { RUN_MESSAGES_TOPIC } from '../../model/formats/service-records.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { jobService } from '../jobs/service.ts'
import { scheduler } from './service.ts'

/** One queue in each of four partitions, and a schedule of the same name for each. */
const QUEUES = [...'abcd']

async function start(
  fileSystem = new MemoryFileSystem(),
  jobPartitionCount = QUEUES.length,
  environment: Environment = systemEnvironment,
) {
  const settings = { 'http.listener': '127.0.0.1:0', 'service.partitions': `jobs:${jobPartitionCount}` }
  const services = [scheduler.clone(), jobService.clone()]
  const broker = await MemoryBroker.start(settings, { fileSystem, services, environment })
  onTestFinished(() => broker.stop())
  async function request(method: string, path: string, body?: object) {
    const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await fetch(`${broker.httpUrl}/v1/${path}`, { method, ...content })
    const text = await response.text()
    expect(response.ok, `${path}: ${text}`).toBe(true)
    return JSON.parse(text)
  }
  const forEachQueue = <Result>(action: (queue: string) => Promise<Result>) => Promise.all(QUEUES.map(action))
  const take = async (waitMs: number) => {
    const replies = await forEachQueue((queue) =>
      request('POST', `queues/${queue}/take`, { wait_ms: waitMs, lease_ms: 300_000 }),
    )
    return replies.flatMap(({ jobs }): LeasedJob[] => jobs)
  }
  const countRuns = async (state: string) => (await request('GET', `runs?state=${state}`)).runs.length
  return {
    broker,
    take,
    create: () =>
      forEachQueue(async (queue) => {
        await request('PUT', `queues/${queue}`, {})
        const definition = { pattern: '@manually', overlap: 'allow_all', target: { queue } }
        await request('PUT', `schedules/${queue}`, definition)
      }),
    trigger: () => forEachQueue(async (id) => (await request('POST', `schedules/${id}/trigger`)).run_id),
    async complete(runs: readonly LeasedJob[]) {
      for (const { id, token, schedule_id: queue } of runs) {
        const reports = [{ id, token, action: 'complete' }]
        const { results } = await request('POST', `queues/${queue}/reports`, { reports })
        expect(results).toEqual([{ status: 'ok' }])
      }
    },
    awaitCompleted: (count: number) =>
      expect.poll(() => countRuns('completed'), { timeout: 20_000, interval: 10 }).toBe(count),
  }
}

const idsOf = (runs: readonly LeasedJob[]) => runs.map(({ run_id: id }) => id)

it('runs reach the queues of all partitions and finish once, across a restart and a restore', async () => {
  const original = await start()
  await original.create()
  await original.trigger()
  await original.complete(await original.take(10_000))
  const leasedIds = await original.trigger()
  await original.broker.restart()
  const leased = await original.take(10_000)
  expect(idsOf(leased)).toEqual(leasedIds)
  const waitingIds = await original.trigger()
  const backups = new MemoryBackups()
  await backups.takeFrom(original.broker)

  // The restored cluster keeps its partition count, whatever its config says.
  for (const cluster of [original, await start(await backups.restore(), 1)]) {
    const waiting = await cluster.take(10_000)
    expect(idsOf(waiting)).toEqual(waitingIds)
    await cluster.complete([...leased, ...waiting])
    await cluster.awaitCompleted(3 * QUEUES.length)
    expect(await cluster.take(0)).toEqual([])
  }
})

it('new runs finish after the topic of the messages has restarted empty', async () => {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const backups = new MemoryBackups()
  async function runOnce(fileSystem: MemoryFileSystem, round: number): Promise<MemoryBroker> {
    const cluster = await start(fileSystem, QUEUES.length, environment)
    if (round === 1) await cluster.create()
    const ids = await cluster.trigger()
    const runs = await cluster.take(10_000)
    expect(idsOf(runs)).toEqual(ids)
    await cluster.complete(runs)
    // The output buffers store their acknowledgements in this time. Otherwise they would send the messages again.
    await sleep(environment, 6_000)
    await cluster.awaitCompleted(round * QUEUES.length)
    return cluster.broker
  }
  const done = <Result>(work: Promise<Result>) => advanceUntilSettled(environment, work)
  const original = await done(runOnce(new MemoryFileSystem(), 1))
  const backup = await done(backups.takeFrom(original))
  await done(original.stop())
  const emptied = { endOffset: 0, packOrderMin: Number.MAX_SAFE_INTEGER }
  const partitions = backup.partitions.map((entry) =>
    entry.topic === RUN_MESSAGES_TOPIC ? { ...entry, ...emptied } : entry,
  )
  const restored = await done(runOnce(await backups.restore({ ...backup, partitions }), 2))
  await done(restored.stop())
})
