import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { jobService } from '../../extensions/jobs/service.ts'
import { scheduler } from '../../extensions/scheduler/service.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(scheduler.clone(), jobService.clone())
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
  expect((await cli('queue list --prefix mail')).out).toMatch(
    /WAITING +DELAYED +BLOCKED.* WORKERS +STATUS\nmail +0 +1 .* ok\n/,
  )
  expect((await cli('queue delete mail')).notes).toEqual(['deleted queue mail'])
  expect((await cli('job enqueue mail 1')).exitCode).toBe(3)
})

it('says how many jobs a shorter retention deletes, and changes nothing without a confirmation', async () => {
  await cli('queue set kept')
  await cli('job enqueue kept', '1\n2\n3\n')
  await cli('job cancel kept --all --yes')
  expect(await cli('queue set kept --retention 1h --retention-jobs 3')).toMatchObject({ exitCode: 0 })
  for (const [option, loss] of [
    ['--retention 0s', '3 cancelled jobs'],
    ['--replace --retention-jobs 2', '1 cancelled job'],
  ])
    expect(await cli(`queue set kept ${option}`)).toMatchObject({
      exitCode: 1,
      notes: [
        `error: the new retention deletes up to ${loss} of queue kept, so nothing was changed: pass --yes to confirm`,
      ],
    })
  expect(jsonOf(await cli('queue show kept --json'))).toMatchObject([{ counts: { cancelled: 3 } }])
  expect(jsonOf(await cli('queue set kept --retention 0s --yes --json'))).toMatchObject([{ retention_ms: 0 }])
  await cli('queue delete kept')
})

it('sets the retry policy for --at-most-once', async () => {
  await cli('queue set once --attempts 5 --retry-delay 1s')
  expect(jsonOf(await cli('queue set once --at-most-once --json'))).toMatchObject([
    { retry: { attempts: 1, stalls: 0, delay_ms: 1_000 } },
  ])
  expect((await cli('job enqueue once 1 --at-most-once --attempts 2')).exitCode).toBe(2)
})

it('enqueues, shows, cancels and retries a job without changing its payload', async () => {
  await cli('queue set exact')
  const enqueue = () => cli("job enqueue exact '[9007199254740993,\n1.0]' --deduplication-id a")
  const [id] = (await enqueue()).lines
  expect(await enqueue()).toMatchObject({ lines: [id], notes: [expect.stringContaining('no job was added')] })
  expect((await cli(`job describe exact ${id}`)).lines).toContain('  payload [9007199254740993,1.0]')
  expect((await cli(`job describe exact ${id} --json`)).lines).toEqual([expect.stringContaining('993,1.0]')])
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
  expect(jsonOf(await cli(`job describe bulk ${id} --json`))).toMatchObject([{ payload: 'word' }])
  expect((await cli('job list bulk --count 2000 --json')).lines).toHaveLength(1_502)
})

it('says which lines of stdin were enqueued before the broker rejected one', async () => {
  await cli('queue set partly')
  const { exitCode, lines, notes } = await cli(
    'job enqueue partly --text',
    'a\nb\n',
    `${'x'.repeat(2 ** 24)}\n`,
  )
  expect([exitCode > 0, lines.length, notes[0]]).toEqual([true, 2, 'the lines before line 3 were enqueued'])
})

it('runs jobs with a shell command that receives their exact payload', async () => {
  expect((await cli('job worker shell --run cat')).exitCode).toBe(3)
  await cli('queue set shell --attempts 1')
  const { lines: ids } = await cli('job enqueue shell', '[9007199254740993, 1.0]\n"text"\n3')
  const { notes } = await cli('job worker shell --run cat --save-output --concurrency 2 --count 2')
  expect(notes.slice(1).sort()).toEqual([`${ids[0]} completed`, `${ids[1]} completed`].sort())
  await cli("job worker shell --run 'exit $MILLRACE_JOB_ATTEMPT' --count 1")
  expect(jsonOf(await cli(`job describe shell ${ids.join(' ')} --json`))).toMatchObject([
    { result: '[9007199254740993, 1.0]' },
    { result: 'text' },
    { state: 'failed', error: 'exit code 1' },
  ])
})

it('sets the limits of a queue, and pauses and resumes it', async () => {
  const limits = '--concurrency 3 --rate-limit 100/1m --group-concurrency 2 --group-rate-limit 5/s'
  expect(jsonOf(await cli(`queue set limited --timeout 2s ${limits} --json`))).toMatchObject([
    {
      timeout_ms: 2_000,
      concurrency: 3,
      rate_limit: { limit: 100, window: '1m' },
      group_concurrency: 2,
      group_rate_limit: { limit: 5, window: '1s' },
    },
  ])
  for (const rate of ['100', '0/1s', '1/never'])
    expect((await cli(`queue set limited --rate-limit ${rate}`)).exitCode).toBe(2)
  expect((await cli('queue pause limited')).notes).toEqual(['paused queue limited'])
  expect((await cli('queue list --prefix limited')).lines[1]).toMatch(/ paused$/)
  expect((await cli('queue resume limited')).notes).toEqual(['resumed queue limited'])
  expect((await cli('queue describe limited')).lines).toEqual(
    expect.arrayContaining(['  concurrency 3', '  status ok', '  workers 0']),
  )
})

it('enqueues a job with a timeout, a group and dependencies', async () => {
  await cli('queue set chain')
  const { lines: ids } = await cli('job enqueue chain', '1\n2')
  const flags = `--timeout 1m --group acme --depends-on ${ids.join(' --depends-on ')}`
  const [id] = (await cli(`job enqueue chain 3 ${flags}`)).lines
  expect(jsonOf(await cli(`job describe chain ${id} --json`))).toMatchObject([
    { state: 'blocked', timeout_ms: 60_000, group: 'acme', depends_on: ids },
  ])
})

it('lists jobs newest first with their exact payloads, and filters them', async () => {
  await cli('queue set found')
  const { lines: ids } = await cli('job enqueue found', `9007199254740993\n"Ann\u009b${'n'.repeat(99)}"`)
  expect((await cli('job list found')).lines.slice(1)).toEqual([
    expect.stringMatching(/ "Ann\\x9bn{54}… +-$/),
    expect.stringMatching(/ 9007199254740993 +-$/),
  ])
  expect((await cli('job list found --json')).lines[1]).toContain('"payload":9007199254740993')
  expect(jsonOf(await cli('job list found --search ann --since 1d --json'))).toMatchObject([{ id: ids[1] }])
  expect((await cli('job list found --until 2001-01-01')).notes).toEqual(['no jobs'])
  expect((await cli('job list found --since yesterday')).exitCode).toBe(2)
})

it('shows why jobs failed, and retries those with one type of error', async () => {
  await cli('queue set broken --attempts 1')
  const { lines: ids } = await cli('job enqueue broken', '3\n3\n4')
  await cli(String.raw`job worker broken --run 'printf "first\n\033[0mlast\n" >&2; exit $(cat)' --count 3`)
  expect((await cli('queue list --prefix broken')).lines[1]).toMatch(/ failing$/)
  expect((await cli('job errors broken')).lines.slice(1)).toEqual([
    expect.stringMatching(/^ +2 +exit code 3 .* exit code 3: \\x1b\[0mlast$/),
    expect.stringMatching(/^ +1 +exit code 4 /),
  ])
  expect((await cli(`job describe broken ${ids[0]}`)).out).toMatch(
    /\nattempt 1: failed\n {2}worker .+\n {2}started_at .+\n {2}ended_at [\s\S]+ {2}error_stack\n {4}first\n {4}\\x1b\[0mlast\n/,
  )
  const fingerprint = / ([0-9a-f]{8}) +exit code 4/.exec((await cli('job errors broken')).out)![1]
  expect((await cli(`job list broken --error-fingerprint ${fingerprint}`)).lines.slice(1)).toEqual([
    expect.stringContaining(ids[2]!),
  ])
  expect((await cli("job retry broken --error-type 'exit code 3'")).notes).toEqual([
    'found 2 jobs to retry',
    'retried 2 jobs',
  ])
  expect((await cli('job retry broken --all')).notes).toEqual(['found 1 job to retry', 'retried 1 job'])
})

it('changes jobs only if they are selected in one way, and deletes by filter only with --yes', async () => {
  await cli('queue set swept')
  const { lines: ids } = await cli('job enqueue swept --delay 1h', '1\n2\n3')
  for (const selection of ['', `${ids[0]} --all`, `${ids[0]} --state delayed`, '--all --state delayed'])
    expect((await cli(`job cancel swept ${selection}`)).exitCode).toBe(2)
  expect((await cli('job cancel swept --all --token 1')).exitCode).toBe(2)
  expect((await cli('job cancel nosuch --all')).exitCode).toBe(3)
  expect((await cli(`job promote swept ${ids[0]}`)).notes).toEqual([`job ${ids[0]} is waiting`])
  expect((await cli('job delete swept --state delayed')).notes).toEqual([
    'found 2 jobs to delete',
    expect.stringMatching(/^dry run/),
  ])
  expect((await cli('job delete swept --state delayed --yes')).notes).toEqual([
    'found 2 jobs to delete',
    'deleted 2 jobs',
  ])
  expect((await cli(`job delete swept ${ids[0]}`)).notes).toEqual([`deleted job ${ids[0]}`])
  expect((await cli('job list swept')).notes).toEqual(['no jobs'])
})

it('enqueues a job for a time', async () => {
  await cli('queue set timed')
  const time = new Date(Date.now() + 3_600_000).toISOString()
  await cli(`job enqueue timed 1 --run-at ${time}`)
  expect(jsonOf(await cli('job list timed --json'))).toMatchObject([{ due_at: time }])
})

it('retries cancelled jobs only if their state is selected', async () => {
  await cli('queue set revived')
  await cli('job enqueue revived 1 --delay 30d --deduplication-id a')
  await cli('job enqueue revived 2 --attempts 1')
  expect((await cli('job cancel revived --deduplication-id a')).notes).toEqual(['cancelled 1 job'])
  await cli('job worker revived --run false --count 1')
  await cli('job retry revived --all')
  expect(jsonOf(await cli('job list revived --json'))).toMatchObject([
    { state: 'waiting' },
    { state: 'cancelled' },
  ])
  expect((await cli('job retry revived --state cancelled')).notes).toContain('retried 1 job')
})

it('asks on a terminal before a bulk action that has jobs to change', async () => {
  await cli('queue set asked')
  await cli('job enqueue asked', '1\n'.repeat(501))
  const typed = async (line: string, ...input: string[]) =>
    (await runCli(broker.port, `job ${line} --all --http ${broker.httpUrl}`, { input, isTyped: true })).notes
  const prompt = ['found 501 jobs to cancel', 'Continue? [y/N]']
  expect(await typed('cancel asked', '\n')).toEqual([...prompt, expect.stringContaining('not confirmed')])
  expect(await typed('cancel asked', 'y\n')).toEqual([...prompt, 'cancelled 501 jobs'])
  expect(await typed('cancel asked')).toEqual(['cancelled 0 jobs; skipped 501 whose state does not allow it'])
  expect(await typed('delete asked --yes')).toEqual(['found 501 jobs to delete', 'deleted 501 jobs'])
})

it('runs and filters jobs by name, and shows those that no worker handles', async () => {
  await cli('queue set named --attempts 1')
  for (const name of ['new', 'a']) await cli(`job enqueue named 1 --name ${name}`)
  const worker = cli(
    "job worker named --name a --name b --run 'echo $MILLRACE_JOB_NAME >&2; false' --count 2",
  )
  const outputOf = (line: string) => expect.poll(async () => (await cli(line)).out, { timeout: 10_000 })
  await outputOf('job list named --name new').toMatch(
    /^ID +NAME +STATE +REASON .*\n\S+ +new +waiting +no-handler .*\n$/,
  )
  await outputOf('queue describe named').toMatch(/\n {2}unhandled 1\n/)
  await cli('job enqueue named 1 --name b')
  await worker
  expect((await cli('job errors named --name b')).lines.slice(1)).toEqual([expect.stringMatching(/: b$/)])
  expect((await cli('job retry named --name a')).notes).toContain('retried 1 job')
  expect((await cli("job list named --name ''")).notes).toEqual(['no jobs'])
})

it('replaces a debounced job', async () => {
  await cli('queue set debounced')
  expect((await cli('job enqueue debounced 1 --debounce')).exitCode).toBe(2)
  const [id] = (await cli('job enqueue debounced 1 --deduplication-id a')).lines
  const { notes } = await cli('job enqueue debounced 2 --deduplication-id a --debounce --retry-delay 1s')
  expect(notes).toEqual([`replaced job ${id}`])
  expect(jsonOf(await cli('job list debounced --deduplication-id a --json'))).toMatchObject([
    { payload: 2, retry: { delay_ms: 1_000 } },
  ])
})

it('completes a job whose output is too large to save', async () => {
  await cli('queue set verbose')
  const [id] = (await cli('job enqueue verbose 1')).lines
  const { notes } = await cli("job worker verbose --run 'seq 2500000' --save-output --count 1")
  expect(notes[1]).toContain('completed without its output')
  expect(jsonOf(await cli(`job describe verbose ${id} --json`))).toMatchObject([
    { state: 'completed', error: expect.stringContaining('service.value.bytes.max') },
  ])
})

it('continues a bulk action with the right count if the response to each step is lost once', async () => {
  await cli('queue set flaky')
  await cli('job enqueue flaky', '1\n'.repeat(600))
  const keys = new Set<string>()
  const proxy = createServer(async (request, response) => {
    if (request.method === 'GET') return response.end('{}')
    const key = String(request.headers['idempotency-key'])
    const headers = { 'content-type': 'application/json', 'idempotency-key': key }
    const sent = { method: 'POST', headers, body: await text(request) }
    const reply = await fetch(`${broker.httpUrl}${request.url}`, sent)
    const body = await reply.text()
    if (keys.has(key)) return response.writeHead(reply.status).end(body)
    keys.add(key)
    return response.destroy()
  })
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const result = await runCli(broker.port, `job cancel flaky --state waiting --json --http ${address}`)
  proxy.close().closeAllConnections()
  expect([jsonOf(result), keys.size]).toEqual([[{ changed: 600, skipped: 0 }], 2])
})

it.each(['999ms', '25h'])('rejects --lease %s as a usage error', async (lease) => {
  expect((await cli(`job worker mail --run true --lease ${lease}`)).exitCode).toBe(2)
})

it('warns that the deletion of a queue blocks its schedules', async () => {
  for (const name of ['targeted', 'spared']) {
    await cli(`queue set ${name}`)
    await cli(`schedule set of-${name} @yearly --queue ${name}`)
  }
  expect((await cli('queue delete targeted')).notes).toEqual([
    'deleted queue targeted',
    expect.stringMatching(/^warning: .*: of-targeted$/),
  ])
})

it('reports that the lists of errors and of schedule runs are incomplete', async () => {
  await cli('queue set varied --attempts 1')
  await cli('schedule set varied @yearly --queue varied --overlap allow_all')
  for (let count = 0; count < 11; count++) await cli('schedule trigger varied')
  const post = (path: string, body: object) =>
    fetch(`${broker.httpUrl}/v1/queues/varied/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }).then((response) => response.json() as Promise<{ jobs: { id: string; token: number }[] }>)
  for (let index = 0; index < 11; index++) {
    const { id, token } = (await post('take', { wait_ms: 5_000 })).jobs[0]!
    await post('reports', { reports: [{ id, token, action: 'fail', error: `status ${500 + index}` }] })
  }
  expect((await cli('job errors varied')).notes).toEqual([expect.stringContaining('errors of 1 failed job')])
  await expect
    .poll(async () => (await cli('schedule runs varied --json')).notes.join(), { timeout: 10_000 })
    .toMatch(/"truncated":true.*older runs/)
})

it('does not delete the jobs that are enqueued while it waits for the confirmation', async () => {
  await cli('queue set confirmed')
  await cli('job enqueue confirmed 1')
  async function* input() {
    await cli('job enqueue confirmed 2')
    yield Buffer.from('y\n')
  }
  const line = `job delete confirmed --all --http ${broker.httpUrl}`
  expect((await runCli(broker.port, line, { input: input(), isTyped: true })).notes).toContain(
    'deleted 1 job',
  )
})
