import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest'
import type { Job } from '../../sdk/javascript/src/generated/paths.ts'
import { Child, run as runCommand } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { type HttpBroker, startHttpBroker } from './brokers.ts'
import { eventually } from './scenarios/scenario.ts'

const TWO_ATTEMPTS = { retry: { attempts: 2, delay_ms: 0 } }
const ONE_ATTEMPT = { retry: { attempts: 1 } }

let broker: HttpBroker
let python: string
let queueCount = 0

/** Starts a worker with its own queue and directory. */
async function start({ onTestFinished }: TestContext, ...args: string[]) {
  const name = `queue-${queueCount++}`
  const directory = testDirectory()
  const queue = `/v1/queues/${name}`
  await broker.send(`PUT ${queue}`, {})
  const environment = {
    MILLRACE_URL: broker.url,
    QUEUE: name,
    PYTHONPATH: join(packageRoot, 'test/sdk/python-worker'),
    PYTHONPYCACHEPREFIX: join(packageRoot, 'dist/pycache'),
    SSL_CERT_FILE: '/dev/null',
  }
  const worker = new Child(python, ['-m', 'millrace', 'app', ...args], { directory, environment })
  onTestFinished(() => void worker.process.kill('SIGKILL'))
  const enqueue = async (task: string, payload = {}, options = {}) =>
    (await broker.send<Job>(`POST ${queue}/jobs`, { name: `app.${task}`, payload, ...options })).id
  const show = (id: string) => broker.send<Job>(`GET ${queue}/jobs/${id}`)
  const ended = (id: string) =>
    eventually(async () => {
      const job = await show(id)
      if (!job.ended_at) throw new Error(`job ${id} is ${job.state}\n${worker.stderr}`)
      return job
    })
  const run = async (...call: Parameters<typeof enqueue>) => ended(await enqueue(...call))
  /** Stops the worker, and returns what its processes have reported to the error tracker. */
  const tracked = async () => (await worker.kill('SIGTERM')).stdout.match(/(?<=^tracked ).*/gm)?.sort()
  const touch = (file: string) => writeFileSync(join(directory, file), '')
  return { worker, queue, enqueue, ended, run, tracked, touch }
}

/** Tests the child processes of `millrace-worker`, with the tasks in `python-worker/`. */
export function describePythonWorker(interpreter: string): void {
  describe('the worker command', () => {
    beforeAll(async () => {
      python = interpreter
      broker = await startHttpBroker()
    })
    afterAll(() => broker.kill())
    describe.concurrent('child processes', () => {
      testChildren()
      testReports()
    })
    // Linux gives each session an equal share of the CPU (autogroup), and each child leads a session. While the
    // children of concurrent tests start, the broker and the parents can starve for longer than these deadlines.
    describe('leases and timeouts', testDeadlines)
  })
}

function testChildren(): void {
  it('takes its children and their subprocesses with it when it is killed', async (context) => {
    const { worker, enqueue } = await start(context)
    await enqueue('orphan')
    await worker.waitFor('stdout', /holding/)
    // This resolves when no process has the worker's stdout any more.
    context.expect(await worker.kill('SIGKILL')).toMatchObject({ signal: 'SIGKILL' })
  })

  it('runs the next job after an asyncio task has called sys.exit', async (context) => {
    const { enqueue, ended } = await start(context)
    const ids = [
      await enqueue('exit_in_subtask', {}, ONE_ATTEMPT),
      await enqueue('identify', {}, ONE_ATTEMPT),
    ]
    context
      .expect(await Promise.all(ids.map(ended)))
      .toMatchObject([{ error_type: 'SystemExit' }, { state: 'completed' }])
  })

  it('fails only the job whose process crashes, and finishes the others on SIGTERM', async (context) => {
    const { worker, enqueue, ended, run, touch } = await start(context, '-c', '2')
    const bystander = await enqueue('wait_for_file')
    const [, pid] = await worker.waitFor('stdout', /waiting (\d+)/)
    context.expect((await run('crash', { name: 'SIGKILL' }, ONE_ATTEMPT)).error).toMatch(/signal 9.*memory/)
    // As systemd does.
    for (const each of [Number(pid), worker.process.pid!]) process.kill(each, 'SIGTERM')
    touch('go')
    context.expect((await ended(bystander)).attempts).toMatchObject([{ outcome: 'completed' }])
    const { code, stdout } = await worker.exited
    context.expect([code, stdout.match(/tracked \w+/g)]).toEqual([0, ['tracked ChildProcessError']])
  })

  it('replaces a child after a number of tasks or an amount of memory', async (context) => {
    const limits = ['--max-tasks-per-child', '3', '--max-memory-per-child', '150MiB']
    const { worker, enqueue, ended } = await start(context, 'spike', ...limits)
    const traceparent = `00-${'7'.padStart(32, '0')}-${'1'.repeat(16)}-01`
    const ids = []
    for (const megabytes of [0, 0, 0, 150, 0])
      ids.push(await enqueue('identify', { megabytes }, { traceparent }))
    const jobs = await Promise.all(ids.map(ended))
    const pids = jobs.map(({ result }) => (result as { pid: number }).pid)
    context.expect(pids.map((pid) => pids.indexOf(pid))).toEqual([0, 0, 0, 3, 4])
    context.expect(jobs[0]).toMatchObject({
      result: { imported_by: pids[0], parent: worker.process.pid, trace_id: 7 },
      attempts: [{ progress: 50, log: 'hook' }],
    })
  })

  it('exits with an error if it cannot replace its last child', async (context) => {
    const { worker, run, touch } = await start(context)
    await run('identify')
    touch('broken')
    await run('crash', { name: 'SIGKILL' }, ONE_ATTEMPT)
    context.expect(await worker.exited).toMatchObject({
      code: 1,
      stderr: context.expect.stringContaining('failed to start a child process: it exited with status 3'),
    })
  })

  it('exits with an error if its children hang at import', async (context) => {
    const { worker } = await start(context, 'stuck')
    context.expect(await worker.exited).toMatchObject({
      code: 1,
      stderr: context.expect.stringContaining('it did not finish its imports within 0.2 s'),
    })
  })
}

function testDeadlines(): void {
  it('renews the lease of a task that holds the GIL', async (context) => {
    const { run } = await start(context, '--lease', '3')
    const job = await run('hold_gil', { seconds: 4 })
    context.expect(job.attempts).toMatchObject([{ outcome: 'completed' }])
  })

  it('ends a timed-out task and its subprocess before the retry, and logs one error', async (context) => {
    const { worker, run, tracked } = await start(context)
    const job = await run('hang', { is_stubborn: true }, { timeout_ms: 500, ...TWO_ATTEMPTS })
    context.expect(job.attempts).toMatchObject(
      ['time.sleep(600)', 're.match('].map((line) => ({
        outcome: 'timed-out',
        error_stack: context.expect.stringContaining(line),
      })),
    )
    context.expect(worker.stdout.match(/^[a-z]+/gm)).toEqual(['started', 'finally', 'started', 'finally'])
    context.expect(await tracked()).toEqual(["JobTimeout in ['match']"])
  })

  it('stops tasks that are cancelled or lose their lease', async (context) => {
    const { worker, queue, enqueue, ended, tracked } = await start(context, '--lease', '3', '-c', '2')
    const cancelled = await enqueue('hang_async')
    const deleted = await enqueue('hang')
    await worker.waitFor('stdout', /started.*started/s)
    await broker.send(`POST ${queue}/jobs/${cancelled}/cancel`)
    await broker.send(`DELETE ${queue}/jobs/${deleted}`)
    await worker.waitFor('stdout', /finally.*finally/s)
    context.expect(await ended(cancelled)).toMatchObject({ state: 'cancelled' })
    context.expect(await tracked()).toBeUndefined()
  })

  it('ends a task before its lease does if the parent is suspended', async (context) => {
    const { worker, enqueue } = await start(context, '--lease', '3')
    await enqueue('hold_gil', { seconds: 600 })
    const [, pid] = await worker.waitFor('stdout', /holding (\d+)/)
    worker.process.kill('SIGSTOP')
    await eventually(async () =>
      context.expect((await runCommand('ps', ['-o', 'stat=', '-p', pid!])).stdout).toMatch(/Z/),
    )
  })

  it('cancels an async Django task, mails its failure once, and logs each line once', async (context) => {
    const { worker, run } = await start(context, '--settings', 'mysite.settings')
    const options = { name: 'mysite.tasks.wait', ...TWO_ATTEMPTS }
    await run('', { args: [0] }, options)
    await run('', { args: [600] }, { ...options, timeout_ms: 1_000, ...ONE_ATTEMPT })
    const { stdout, stderr } = await worker.kill('SIGTERM')
    context.expect(stdout.match(/^finally \d+/gm)).toEqual(['finally 0', 'finally 0', 'finally 600'])
    context.expect(stdout.match(/^Subject: .*ERROR/gm)).toHaveLength(2)
    context.expect(stderr.match(/ERROR \w+/g)).toEqual(['ERROR millrace', 'ERROR millrace'])
    context.expect(stderr.match(/waiting for 600/g)).toHaveLength(1)
  })
}

function testReports(): void {
  it.for(['processes', 'threads'])('reports each final failure once, with %s', async (pool, context) => {
    const { worker, enqueue, ended, run, tracked } = await start(context, '-P', pool, '--stop-timeout', '0s')
    context.expect((await run('decline', {}, TWO_ATTEMPTS)).attempts).toMatchObject([
      { error_type: 'Declined', log: 'hook\nlast: False' },
      { error_type: 'Declined', log: 'hook\nlast: True' },
    ])
    const dependent = await run('collect', {}, { depends_on: [await enqueue('unstorable')], ...ONE_ATTEMPT })
    context.expect(dependent.error).toMatch(/JobFailedError.*has no result/)
    const once = await enqueue('wait_for_file', {}, { retry: { attempts: 1, stalls: 0 } })
    await worker.waitFor('stdout', /waiting/)
    context
      .expect(await tracked())
      .toEqual(["Declined in ['decline']", "JobFailedError in ['__getattribute__']", 'LeaseLostError in []'])
    context.expect(worker.stdout.match(/Captured/g)).toHaveLength(3)
    context.expect(await ended(once)).toMatchObject({ state: 'failed', error_type: 'WorkerStopped' })
  })
}
