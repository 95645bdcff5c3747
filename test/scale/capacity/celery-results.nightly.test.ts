import { expect, it, onTestFinished } from 'vitest'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { CAPACITY_TIMEOUT_MS, CYCLE_COUNT, failsIn, scaled, startCapacityBroker } from './capacity-broker.ts'

const RESULT_COUNT = scaled(2_000_000)
/** The results that expire, and those that are added, in one cycle. */
const TURNOVER_COUNT = RESULT_COUNT / 10
const SUCCESS_BYTES = 175
/** A failure holds a traceback. */
const FAILURE_BYTES = 1_000
const RESULT_EXPIRES_S = '86400'
const PIPELINE_LENGTH = 2_000
/** With an authorizer, the results must fit in the share of one user. */
const ONE_USER = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
}

function keyOf(task: number): string {
  return `celery-task-meta-3f2b8c1e-7a4d-4e59-9b60-${task.toString(16).padStart(12, '0')}`
}

function resultOf(task: number): string {
  const hasFailed = task >= RESULT_COUNT && failsIn(0, task)
  const start = `{"status": "${hasFailed ? 'FAILURE' : 'SUCCESS'}", "task_id": "${task}", "result": "`
  return `${start.padEnd((hasFailed ? FAILURE_BYTES : SUCCESS_BYTES) - 2, 'x')}"}`
}

async function start(dataDirectory: string) {
  const { broker, respPort, scrape } = await startCapacityBroker(ONE_USER, dataDirectory)
  const redis = await RespSocket.open('127.0.0.1', respPort, 120_000)
  onTestFinished(() => redis.close())
  return {
    broker,
    redis,
    scrape,
    keyCount: async () => (await scrape()).value('millrace_keyspace_keys'),
    /** Sends a command for each of `count` tasks, and checks its reply. */
    async forTasks(
      first: number,
      count: number,
      commandOf: (task: number) => string[],
      replyOf: (task: number) => string,
    ) {
      for (let done = 0; done < count; done += PIPELINE_LENGTH) {
        const tasks = Array.from(
          { length: Math.min(PIPELINE_LENGTH, count - done) },
          (_, index) => first + done + index,
        )
        const replies = await redis.pipeline(tasks.map(commandOf))
        expect(replies.find(({ text }, index) => text !== replyOf(tasks[index]!))).toBeUndefined()
      }
    },
  }
}

it('holds 2 million Celery results through turnover and a crash', { timeout: CAPACITY_TIMEOUT_MS }, async ({
  annotate,
}) => {
  const directory = testDirectory()
  const { broker, forTasks, keyCount, scrape } = await start(directory)
  const store = (first: number, count: number) =>
    forTasks(
      first,
      count,
      (task) => ['SETEX', keyOf(task), RESULT_EXPIRES_S, resultOf(task)],
      () => 'OK',
    )
  await store(0, RESULT_COUNT)
  for (let cycle = 0; cycle < CYCLE_COUNT; cycle++) {
    const oldest = cycle * TURNOVER_COUNT
    await store(oldest + RESULT_COUNT, TURNOVER_COUNT)
    // No client reads these keys again, so the broker must find them.
    await forTasks(
      oldest,
      TURNOVER_COUNT,
      (task) => ['PEXPIRE', keyOf(task), '1000'],
      () => '1',
    )
    await expect.poll(keyCount, { timeout: 120_000, interval: 200 }).toBe(RESULT_COUNT)
  }
  const metrics = await scrape()
  const [short, all] = ['0.05', '+Inf'].map((le) =>
    metrics.value('millrace_event_loop_delay_seconds_bucket', { le }),
  )
  await annotate(`the event loop was delayed by at most 50 ms in ${short} of ${all} samples`)
  await broker.kill()
  const startMs = performance.now()
  const restarted = await start(directory)
  // A command waits only 10 s for the keyspace to load.
  await expect
    .poll(async () => (await restarted.redis.call('DBSIZE')).text, { timeout: 120_000 })
    .toBe(`${RESULT_COUNT}`)
  await annotate(`the restart took ${Math.round(performance.now() - startMs)} ms`)
  await restarted.forTasks(
    CYCLE_COUNT * TURNOVER_COUNT,
    RESULT_COUNT,
    (task) => ['GET', keyOf(task)],
    resultOf,
  )
})
