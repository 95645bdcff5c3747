import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SharedCluster, senderTo } from '../sdk/brokers.ts'
import { findVenvPython } from '../support/clients/python-environment.ts'
import { Child } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { CeleryProcess, installCelery } from './support.ts'

const LATE_COUNT = 10_000
const EARLY_COUNT = LATE_COUNT / 10
const KILL_COUNT = 30
/** `group` is a worker with its pool, and `main` is only its main process. */
const VICTIMS = ['leader', 'group', 'follower', 'main', 'leader', 'group'] as const
const WORKER_COUNT = 3
const CONCURRENCY = 4

type Kind = 'late' | 'early'

const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 180_000, interval: 50 })

/** Returns the task numbers of one kind of event, including repeats. */
function readEvents(directory: string, event: `${'start' | 'end'} ${Kind}`): string[] {
  const lines = readFileSync(join(directory, 'events'), 'utf8').split('\n')
  return lines.filter((line) => line.startsWith(event)).map((line) => line.slice(event.length + 1))
}

const repeatsIn = (numbers: readonly string[]) => numbers.length - new Set(numbers).size

async function startCluster() {
  const shared = new SharedCluster()
  onTestFinished(() => shared.kill())
  const { cluster, urls, send } = await shared.restore()
  const untilHealthy = async () => {
    for (const url of urls)
      await eventually(async () =>
        expect(await senderTo(url)('GET /v1/cluster/health')).toMatchObject({
          healthy: true,
          live_brokers: 3,
        }),
      )
  }
  const findLeader = () =>
    eventually(async () => {
      const { partitions } = await send<{ partitions: [{ leader: number }] }>(
        'GET /v1/cluster/partitions?internal=true&prefix=__millrace_jobs',
      )
      expect(partitions[0].leader).toBeGreaterThan(0)
      return partitions[0].leader
    })
  // The default retention would hide a job that was stored twice.
  for (const queue of ['late', 'early'])
    await eventually(() => send(`PUT /v1/queues/${queue}`, { retention_jobs: 10 * LATE_COUNT }))
  await untilHealthy()
  return { cluster, urls, send, untilHealthy, findLeader }
}

it.skipIf(findVenvPython().missing)(
  'finishes 10,000 tasks with acks_late through 30 kills of brokers and workers, and repeats no other task',
  { timeout: 1_800_000 },
  async () => {
    const bin = await installCelery('kills')
    const { cluster, urls, send, untilHealthy, findLeader } = await startCluster()
    const directory = testDirectory()
    copyFileSync(join(packageRoot, 'test/celery/kills.py'), join(directory, 'kills.py'))
    writeFileSync(join(directory, 'events'), '')
    const options = { directory, environment: { CELERY_BROKER_URL: urls.join(',') } }
    const startWorker = async (index: number) => {
      const command = `-A kills worker -P prefork -c ${CONCURRENCY} -Q late,early -n ${index}@test -l info`
      const worker = new CeleryProcess(bin, command.split(' '), options)
      await worker.waitFor('stderr', /@test ready/, 180_000)
      return worker
    }
    const workers = await Promise.all(Array.from({ length: WORKER_COUNT }, (_, index) => startWorker(index)))
    let publishedCount = 0
    const publisher = new Child(join(bin, 'python'), ['kills.py'], {
      ...options,
      onLine: () => publishedCount++,
    })
    onTestFinished(async () => void (await publisher.kill('SIGKILL')))
    const publisherFailure = publisher.exited.then(({ stderr }) =>
      expect.fail(`the publisher exited: ${stderr}`),
    )
    const untilPublished = (count: number) =>
      Promise.race([publisherFailure, eventually(() => expect(publishedCount).toBeGreaterThanOrEqual(count))])
    const countFinished = () => new Set(readEvents(directory, 'end late')).size
    const untilFinished = (count: number) =>
      eventually(() => expect(countFinished()).toBeGreaterThanOrEqual(count))

    let overlapCount = 0
    let workerKillCount = 0
    for (let round = 0; round < KILL_COUNT; round++) {
      const [start = 0, end = 0] = [round, round + 1].map((at) => Math.round((at * LATE_COUNT) / KILL_COUNT))
      const victim = VICTIMS[round % VICTIMS.length]!
      const leader = await findLeader()
      const finishedBefore = countFinished()
      publisher.writeLine(`${start} ${end}`)
      await untilPublished(start + 50)
      await untilFinished(finishedBefore + 20)
      if (publishedCount < end && countFinished() < publishedCount) overlapCount++
      if (victim === 'leader' || victim === 'follower') {
        const id = victim === 'leader' ? leader : (leader % 3) + 1
        await cluster.kill(id)
        // The two other brokers must accept and deliver tasks on their own.
        await untilPublished(end)
        await untilFinished(end - 100)
        await cluster.start(id)
        await untilHealthy()
      } else {
        const index = workerKillCount++ % WORKER_COUNT
        if (victim === 'group') await workers[index]!.killGroup()
        else workers[index]!.process.kill('SIGKILL')
        workers[index] = await startWorker(index)
        await untilPublished(end)
      }
    }

    await untilFinished(LATE_COUNT)
    const countsOf = (queue: Kind) =>
      eventually(async () => {
        const { counts } = await send<{ counts: Record<string, number> }>(`GET /v1/queues/${queue}`)
        expect(counts).toMatchObject({ waiting: 0, delayed: 0, running: 0, cancelled: 0 })
        return { completed: counts['completed']!, failed: counts['failed']! }
      })
    const late = await countsOf('late')
    const early = await countsOf('early')
    const earlyStarts = readEvents(directory, 'start early')
    const earlyEnds = readEvents(directory, 'end early')
    const lateRepeatCount = repeatsIn(readEvents(directory, 'start late'))
    console.log(
      `${overlapCount} of ${KILL_COUNT} kills hit while tasks were being published and run\n` +
        `acks_late: ${lateRepeatCount} repeated starts, ` +
        `${repeatsIn(readEvents(directory, 'end late'))} repeated ends\n` +
        `early acknowledgement: ${repeatsIn(earlyStarts)} repeated starts, ${earlyEnds.length} of ${EARLY_COUNT} ` +
        `ended, ${early.failed} failed jobs`,
    )
    // If this process stalls, the publisher can finish a round before the kill.
    expect(overlapCount).toBeGreaterThanOrEqual(KILL_COUNT - 3)
    expect(lateRepeatCount).toBeGreaterThan(0)
    expect(late).toEqual({ completed: LATE_COUNT, failed: 0 })
    expect(repeatsIn(earlyStarts)).toBe(0)
    expect(early.completed + early.failed).toBe(EARLY_COUNT)
    // A task that was cut off shows as failed, and only the death of its worker may fail it.
    expect(early.completed).toBeLessThanOrEqual(earlyEnds.length)
    expect(early.failed).toBeLessThanOrEqual(workerKillCount * CONCURRENCY)
    expect(workers.map((worker) => worker.process.exitCode ?? worker.process.signalCode)).toEqual(
      workers.map(() => null),
    )
  },
)
