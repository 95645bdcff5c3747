import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { scheduler } from '../../extensions/scheduler/service.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(scheduler.clone())
})
afterAll(() => broker.stop())

const cli = (line: string, ...input: string[]) =>
  runCli(broker.port, `${line} --http ${broker.httpUrl}`, { input })

it('creates, shows, lists and deletes a queue', async () => {
  expect((await cli('queue set mail --attempts 5 --retention 1h')).notes).toEqual(['created queue mail'])
  expect(jsonOf(await cli('queue show mail --json'))).toMatchObject([
    { retry: { attempts: 5 }, retention_ms: 3_600_000 },
  ])
  await cli('job enqueue mail 1 --delay 1h --priority 0')
  expect((await cli('queue list --prefix mail')).out).toMatch(/WAITING +DELAYED.*\nmail +0 +1 /)
  expect((await cli('queue delete mail')).notes).toEqual(['deleted queue mail'])
  expect((await cli('job enqueue mail 1')).exitCode).toBe(3)
})

it('enqueues, shows, cancels and retries a job without changing its payload', async () => {
  await cli('queue set exact')
  const enqueue = () => cli("job enqueue exact '[9007199254740993,\n1.0]' --deduplication-id a")
  const [id] = (await enqueue()).lines
  expect(await enqueue()).toMatchObject({ lines: [id], notes: [expect.stringContaining('no job was added')] })
  expect((await cli(`job get exact ${id}`)).lines).toContain('  payload [9007199254740993,1.0]')
  expect((await cli(`job get exact ${id} --json`)).lines).toEqual([expect.stringContaining('993,1.0]')])
  expect((await cli(`job cancel exact ${id}`)).notes).toEqual([`job ${id} is cancelled`])
  expect(jsonOf(await cli('job list exact --state cancelled --json'))).toMatchObject([{ id }])
  expect((await cli(`job retry exact ${id}`)).notes).toEqual([`job ${id} is waiting`])
})

it('enqueues one job per line of stdin, up to the first invalid line', async () => {
  await cli('queue set bulk')
  const { exitCode, lines, notes } = await cli(
    'job enqueue bulk',
    '1\n'.repeat(1_500),
    '\n[1,',
    '2]\nword\n3',
  )
  expect([exitCode, lines.length]).toEqual([2, 1_501])
  expect(notes.join()).toContain('line 1503 is not valid JSON')
  const [id] = (await cli('job enqueue bulk --text', 'word')).lines
  expect(jsonOf(await cli(`job get bulk ${id} --json`))).toMatchObject([{ payload: 'word' }])
  expect((await cli('job list bulk --count 2000 --json')).lines).toHaveLength(1_502)
})

it('runs jobs with a shell command that receives their exact payload', async () => {
  expect((await cli('job worker shell --run cat')).exitCode).toBe(3)
  await cli('queue set shell --attempts 1')
  const { lines: ids } = await cli('job enqueue shell', '[9007199254740993, 1.0]\n"text"\n3')
  const { notes } = await cli('job worker shell --run cat --save-output --concurrency 2 --count 2')
  expect(notes.slice(1).sort()).toEqual([`${ids[0]} completed`, `${ids[1]} completed`].sort())
  await cli("job worker shell --run 'exit $MILLRACE_JOB_ATTEMPT' --count 1")
  expect(jsonOf(await cli(`job get shell ${ids.join(' ')} --json`))).toMatchObject([
    { result: '[9007199254740993, 1.0]' },
    { result: 'text' },
    { state: 'failed', error: 'exit code 1' },
  ])
})

it.each(['999ms', '25h'])('rejects --lease %s as a usage error', async (lease) => {
  expect((await cli(`job worker mail --run true --lease ${lease}`)).exitCode).toBe(2)
})
