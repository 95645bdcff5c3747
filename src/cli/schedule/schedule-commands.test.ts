import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { jobService } from '../../extensions/jobs/service.ts'
import { scheduler } from '../../extensions/scheduler/service.ts'
import { runCli as runProgram } from '../program.ts'

/** Runs a `schedule` subcommand with the clock set to 2026-12-24T12:00Z. */
async function cli(...args: readonly string[]) {
  const io = new FakeIo(new ManualEnvironment({ wallMs: Date.UTC(2026, 11, 24, 12) }))
  const exitCode = await runProgram(['schedule', ...args], io)
  return { exitCode, notes: io.notes, lines: io.outText.split('\n').slice(0, -1) }
}

describe('schedule preview', () => {
  it('shows the upcoming runs in local time and UTC', async () => {
    const result = await cli('preview', '30 2 * * MON-FRI', '--zone', 'Europe/Berlin', '--count', '2')
    expect(result.lines).toEqual([
      'LOCAL                           UTC                   NOTE',
      'Fri 2026-12-25 02:30:00 +01:00  2026-12-25T01:30:00Z',
      'Mon 2026-12-28 02:30:00 +01:00  2026-12-28T01:30:00Z',
    ])
    expect(result.exitCode).toBe(0)
  })

  it.each([
    ['vixie', '30 2 * * *', '2026-03-29', ['moved from 02:30: clocks change from 02:00 to 03:00']],
    ['skip', '30 2 * * *', '2026-03-29', ['skipped 02:30: clocks change from 02:00 to 03:00']],
    ['literal', '30 2 * * *', '2026-10-25', ['02:30 occurs twice; this is the first']],
    ['literal', '30 2 * * *', '2026-10-25T00:45Z', ['02:30 occurs twice; this is the second']],
    ['vixie', '30 2 * * *', '2026-10-26', []],
  ])('explains daylight saving time transitions: %s, %s from %s', async (dst, pattern, from, notes) => {
    const zoneArgs = ['--zone', 'Europe/Berlin', '--from', from]
    const result = await cli('preview', pattern, ...zoneArgs, '--dst', dst, '--count', '1', '--json')
    expect(result.lines.map((line) => JSON.parse(line).notes)).toEqual([notes])
  })

  it('shows the due time including jitter', async () => {
    const result = await cli(
      'preview',
      'H H * * *',
      '--name',
      'a',
      '--jitter',
      '1m',
      '--count',
      '1',
      '--json',
    )
    const { utc, due } = JSON.parse(result.lines[0]!)
    expect(Date.parse(due) - Date.parse(utc)).toBeLessThan(60_000)
    expect(Date.parse(due)).toBeGreaterThanOrEqual(Date.parse(utc))
  })

  it('interprets times without an offset in the time zone of the schedule', async () => {
    const times = ['--start', '2027-01-01', '--end', '2027-01-02 00:00']
    const result = await cli('preview', '0 */12 * * *', '--zone', 'Asia/Tokyo', ...times, '--json')
    expect(result.lines.map((line) => JSON.parse(line).utc)).toEqual([
      '2026-12-31T15:00:00Z',
      '2027-01-01T03:00:00Z',
    ])
  })

  it.each([
    [['@at 2026-01-01T00:00:00Z'], 'the cron pattern has no upcoming runs'],
    [['@at 2027-01-01T00:00:00Z'], 'the cron pattern has no further runs'],
    [['@at', '2027-01-01T00:00:00Z'], 'the cron pattern has no further runs'],
    [['@manually'], 'a @manually schedule runs only when it is triggered'],
  ])('for %s, reports that %s', async (args, note) => {
    const result = await cli('preview', ...args)
    expect(result).toMatchObject({ exitCode: 0, notes: [note] })
  })

  it.each([
    [['75 2 * * *'], "the minute must be a number from 0 to 59, got 75 (at character 1 of '75 2 * * *')"],
    [
      ['@daily', '--from', 'tomorrow'],
      "invalid --from 'tomorrow': expected a time such as 2026-03-28 or 2026-03-28T12:00Z",
    ],
    [
      ['@daily', '--jitter', '5'],
      "invalid --jitter '5': expected a duration such as 500ms, 30s or 1h30m; 5 could mean 5s or 5ms",
    ],
    [['@daily', '--dst', 'never'], 'Allowed choices are vixie, skip, literal'],
  ])('rejects %s with a helpful error', async (args, message) => {
    const result = await cli('preview', ...args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(2)
  })
})

describe('schedule management', () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await MemoryBroker.withServices(scheduler.clone(), jobService.clone())
    await broker.createTopic(await broker.connect(), 'jobs')
  })
  afterAll(() => broker.stop())
  const brokerCli = (args: string) => runCli(broker.port, `schedule ${args} --http ${broker.httpUrl}`)

  it('sets, shows, pauses, triggers and deletes schedules', async () => {
    expect((await brokerCli('list')).notes).toEqual(['no schedules'])
    expect((await brokerCli('runs tea')).notes).toEqual(['error: schedule tea does not exist'])
    const times = "--zone Asia/Tokyo --start '2199-01-01 00:00' --jitter 1m --exclude 2199-01-02 --limit 3"
    const record = '--topic jobs --key k --value v --header a=b --misfire window --misfire-window 1h'
    expect((await brokerCli(`set tea '0 9 * * *' ${times} ${record}`)).notes).toEqual([
      'saved schedule tea, next run: 2199-01-01T00:00:00.000Z',
    ])
    expect(jsonOf(await brokerCli('get tea --json'))).toMatchObject([
      {
        id: 'tea',
        pattern: '0 9 * * *',
        zone: 'Asia/Tokyo',
        start: '2198-12-31T15:00:00.000Z',
        jitter_ms: 60_000,
        exclude: ['2199-01-02'],
        limit: 3,
        misfire: { policy: 'window', window_ms: 3_600_000 },
        target: { topic: 'jobs', key: 'k', value: 'v', headers: { a: 'b' } },
      },
    ])
    expect((await brokerCli('get tea')).lines).toContain('  zone Asia/Tokyo')
    expect((await brokerCli('next tea')).lines.map((line) => line.slice(0, 13))).toEqual([
      '2199-01-01T00',
      '2199-01-03T00',
      '2199-01-04T00',
    ])
    expect((await brokerCli('pause tea')).notes).toEqual(['paused schedule tea'])
    expect((await brokerCli('list')).lines[1]).toMatch(/^tea +0 9 .* paused$/)
    expect((await brokerCli('resume tea')).notes).toEqual([
      'resumed schedule tea, next run: 2199-01-01T00:00:00.000Z',
    ])
    expect((await brokerCli('trigger tea')).notes[0]).toMatch(/^triggered schedule run tea@20/)
    await brokerCli('set old @yearly --zone Asia/Tokyo --topic jobs')
    expect((await brokerCli('backfill old --from 2020-01-01 --until 2021-01-01')).notes).toEqual([
      'backfilling 1 run of schedule old',
    ])
    while ((await brokerCli('runs old')).lines.length < 2);
    expect((await brokerCli('runs old')).lines[1]).toContain('old       2019-12-31T15:00:00.000Z')
    expect((await brokerCli('runs')).lines).toHaveLength(3)
    expect((await brokerCli('delete old')).notes).toEqual(['deleted schedule old'])
    expect((await brokerCli('delete tea')).notes).toEqual(['deleted schedule tea'])
    expect(await brokerCli('delete tea')).toMatchObject({
      exitCode: 3,
      notes: ['error: schedule tea does not exist'],
    })
  })

  it('deletes schedules in dependency order, and none if one does not exist', async () => {
    for (const args of ['s1 @manually', 's2 @manually', 'dep --after s1'])
      await brokerCli(`set ${args} --topic jobs`)
    expect((await brokerCli('delete s1')).notes[0]).toContain(
      'cannot delete schedule s1 because dep depends on it',
    )
    expect((await brokerCli('delete s1 nosuch dep')).notes).toEqual(['error: schedule nosuch does not exist'])
    expect((await brokerCli('delete s1 s2 dep')).notes).toEqual([
      'deleted schedule s2',
      'deleted schedule dep',
      'deleted schedule s1',
    ])
  })

  it('does not import schedules that had finished before the export', async () => {
    const file = join(testDirectory(), 'finished.json')
    const state = { next: null, paused: false }
    const finished = { id: 'done', pattern: '@at 2020-01-01T00:00:00Z', target: { topic: 'jobs' }, state }
    await writeFile(file, JSON.stringify(finished))
    expect((await brokerCli(`import ${file}`)).notes).toEqual([
      'skipped 1 of 1 schedules, because they had no further runs when they were exported',
      'imported 0 schedules',
    ])
  })

  it('creates a schedule paused if it was exported paused, and does not pause an existing one', async () => {
    const file = join(testDirectory(), 'paused.json')
    const stateOf = async () => jsonOf(await brokerCli('get held --json'))
    await brokerCli('set held @yearly --topic jobs')
    await brokerCli('pause held')
    await writeFile(file, (await brokerCli('list --prefix held --json')).out)
    await brokerCli('delete held')
    await brokerCli(`import ${file}`)
    expect(await stateOf()).toMatchObject([{ state: { paused: true, next: null } }])
    await brokerCli('resume held')
    await brokerCli(`import ${file}`)
    expect(await stateOf()).toMatchObject([{ state: { paused: false, next: expect.any(String) } }])
    await brokerCli('delete held')
  })

  it('explains run times in the past and invalid backfill ranges', async () => {
    expect((await brokerCli("set once '@at 2020-01-01T00:00:00Z' --topic jobs")).notes).toEqual([
      expect.stringContaining('passed more than a minute ago'),
    ])
    await brokerCli('set once @yearly --topic jobs')
    expect((await brokerCli('set once @yearly --end 2020-01-01 --topic jobs')).notes).toEqual([
      'saved schedule once, next run: never (all of its run times are in the past)',
    ])
    expect((await brokerCli('set once @manually --topic jobs')).notes).toEqual([
      'saved schedule once, next run: never',
    ])
    const backfill = (times: string) => brokerCli(`backfill once ${times}`)
    expect(await backfill('--from 2021-01-01 --until 2020-01-01')).toMatchObject({
      exitCode: 2,
      notes: ['error: --from (2021-01-01) must be earlier than --until (2020-01-01)'],
    })
    expect((await backfill('--from 2199-01-01')).notes).toEqual([
      'error: --from must be in the past, got 2199-01-01',
    ])
    expect((await brokerCli('runs nosuch')).notes).toEqual(['error: schedule nosuch does not exist'])
    await brokerCli('delete once')
  })

  it('runs a schedule after its dependencies', async () => {
    await brokerCli('set first @manually --topic jobs')
    await runCli(broker.port, `queue set jobs --http ${broker.httpUrl}`)
    await brokerCli('set leased @manually --queue jobs --attempts 2 --name bill --group a --timeout 1s')
    expect(jsonOf(await brokerCli('get leased --json'))).toMatchObject([
      { target: { queue: 'jobs', retry: { attempts: 2 }, name: 'bill', group: 'a', timeout_ms: 1_000 } },
    ])
    expect((await brokerCli('set second --topic jobs --after first:completion --any')).notes).toEqual([
      'saved schedule second, next run: after its dependencies',
    ])
    expect(jsonOf(await brokerCli('get second --json'))).toMatchObject([
      { pattern: '@manually', depends_on: { any: [{ id: 'first', on: 'completion' }] } },
    ])
    await brokerCli('trigger first')
    while ((await brokerCli('runs second')).lines.length < 2);
    expect((await brokerCli('delete first')).notes).toEqual([
      'error: cannot delete schedule first because second depends on it: delete or change second first',
    ])
    await brokerCli('delete second first')
    expect((await brokerCli('set second --topic jobs --after first:soon')).exitCode).toBe(2)
  })

  it('exports and imports schedules', async () => {
    const directory = testDirectory()
    const file = join(directory, 'schedules.jsonl')
    const lines = Array.from({ length: 250 }, (_, index) =>
      JSON.stringify({ id: `s${index}`, pattern: '@yearly', target: { topic: 'jobs' } }),
    )
    await writeFile(file, lines.join('\n'))
    expect((await brokerCli(`import ${file}`)).notes).toEqual(['imported 250 schedules'])
    const listed = await brokerCli('list --count 240 --json')
    expect(listed.notes.map((line) => JSON.parse(line))).toMatchObject([{ truncated: true, count: 240 }])
    const all = await brokerCli('list --json')
    expect([all.lines.filter((line) => /"id":"s\d/.test(line)).length, all.notes]).toEqual([250, []])
    await writeFile(file, listed.out)
    expect((await brokerCli(`import ${file}`)).notes).toEqual(['imported 240 schedules'])
    await writeFile(file, 'tea')
    expect((await brokerCli(`import ${file}`)).notes).toEqual([
      `error: ${file} is not valid JSON: syntax error at line 1, column 2`,
    ])
  })

  it.each([
    ['--queue jobs --value tea', 'use --payload with --queue'],
    ['--topic jobs --payload 1', 'use --payload with --queue'],
    ['--queue jobs --payload tea', 'expected JSON'],
    ['--queue nosuch', 'nosuch'],
  ])('rejects the target %s', async (target, message) => {
    const { exitCode, notes } = await brokerCli(`set wrong @manually ${target}`)
    expect(exitCode).not.toBe(0)
    expect(notes.join()).toMatch(new RegExp(`^error: .*${message}`))
  })

  it('executes each run with the program of a worker', async () => {
    const directory = testDirectory()
    const out = join(directory, 'out')
    await runCli(broker.port, `queue set jobs --http ${broker.httpUrl}`)
    await brokerCli('set job @manually --queue jobs --payload {"tea":[1]} --attempts 1 --overlap buffer_all')
    for (let count = 0; count < 2; count++) await brokerCli('trigger job')
    const line = `'(cat; echo " $MILLRACE_SCHEDULE_ID $MILLRACE_JOB_TOKEN") >> ${out}'`
    const work = (command: string) =>
      runCli(broker.port, `job worker jobs --run ${command} --count 1 --http ${broker.httpUrl}`)
    const done = await work(line)
    const completed = expect.stringMatching(/^\d+-\w+ completed$/)
    expect([done.exitCode, ...done.notes]).toEqual([0, 'worker jobs is waiting for jobs', completed])
    expect(await readFile(out, 'utf8')).toMatch(/^\{"tea":\[1\]\} job \d+\n$/)
    expect((await work("'exit 3'")).notes[1]).toMatch(/ failed$/)
    await expect
      .poll(async () => jsonOf(await brokerCli('runs job --json')), { timeout: 10_000 })
      .toMatchObject([
        { state: 'failed', error: 'exit code 3' },
        { state: 'completed', error: null, queue: 'jobs', job_id: done.notes[1]!.split(' ')[0] },
      ])
    expect((await brokerCli('set job @manually --replace')).notes[0]).toContain('needs exactly one target')
  })
})
