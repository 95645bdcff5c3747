import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { scheduler } from '../../src/extensions/scheduler/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { testDirectory } from '../../test/support/test-directory.ts'
import { run } from '../program.ts'

/** Runs a command on 24 December 2026, noon in UTC. */
async function say(...words: readonly string[]) {
  const io = new FakeIo(new ManualEnvironment({ wallMs: Date.UTC(2026, 11, 24, 12) }))
  const exitCode = await run(['schedule', ...words], io)
  return { exitCode, notes: io.notes, lines: io.outText.split('\n').slice(0, -1) }
}

describe('schedule preview', () => {
  it('shows the next runs from now on, by the clocks there and in UTC', async () => {
    const said = await say('preview', '30 2 * * MON-FRI', '--zone', 'Europe/Berlin', '--count', '2')
    expect(said.lines).toEqual([
      'LOCAL                           UTC                   NOTE',
      'Fri 2026-12-25 02:30:00 +01:00  2026-12-25T01:30:00Z',
      'Mon 2026-12-28 02:30:00 +01:00  2026-12-28T01:30:00Z',
    ])
    expect(said.exitCode).toBe(0)
  })

  it.each([
    ['vixie', '30 2 * * *', '2026-03-29', ['moved from 02:30: clocks change from 02:00 to 03:00']],
    ['skip', '30 2 * * *', '2026-03-29', ['skipped 02:30: clocks change from 02:00 to 03:00']],
    ['literal', '30 2 * * *', '2026-10-25', ['02:30 occurs twice; this is the first']],
    ['literal', '30 2 * * *', '2026-10-25T00:45Z', ['02:30 occurs twice; this is the second']],
    ['vixie', '30 2 * * *', '2026-10-26', []],
  ])('tells what changes of the clocks do: %s, %s from %s', async (dst, pattern, from, notes) => {
    const where = ['--zone', 'Europe/Berlin', '--from', from]
    const said = await say('preview', pattern, ...where, '--dst', dst, '--count', '1', '--json')
    expect(said.lines.map((line) => JSON.parse(line).notes)).toEqual([notes])
  })

  it('says when each run is due that has jitter', async () => {
    const said = await say('preview', 'H H * * *', '--name', 'a', '--jitter', '1m', '--count', '1', '--json')
    const { utc, due } = JSON.parse(said.lines[0]!)
    expect(Date.parse(due) - Date.parse(utc)).toBeLessThan(60_000)
    expect(Date.parse(due)).toBeGreaterThanOrEqual(Date.parse(utc))
  })

  it('takes times without a zone for those of the schedule', async () => {
    const times = ['--start', '2027-01-01', '--end', '2027-01-02 00:00']
    const said = await say('preview', '0 */12 * * *', '--zone', 'Asia/Tokyo', ...times, '--json')
    expect(said.lines.map((line) => JSON.parse(line).utc)).toEqual([
      '2026-12-31T15:00:00Z',
      '2027-01-01T03:00:00Z',
    ])
  })

  it.each([
    [['@at 2026-01-01T00:00:00Z'], 'the cron pattern has no upcoming runs'],
    [['@at 2027-01-01T00:00:00Z'], 'the cron pattern has no further runs'],
    [['@at', '2027-01-01T00:00:00Z'], 'the cron pattern has no further runs'],
    [['@manually'], 'a @manually schedule runs only when it is triggered'],
  ])('says of %s that %s', async (words, note) => {
    const said = await say('preview', ...words)
    expect(said).toMatchObject({ exitCode: 0, notes: [note] })
  })

  it.each([
    [['75 2 * * *'], "the minute must be a number from 0 to 59, got 75 (at character 1 of '75 2 * * *')"],
    [
      ['@daily', '--from', 'tomorrow'],
      "invalid --from 'tomorrow': expected a time such as 2026-03-28 or 2026-03-28T12:00Z",
    ],
    [['@daily', '--jitter', '5'], "invalid --jitter '5': expected a duration such as 30s or 5m"],
    [['@daily', '--dst', 'never'], 'Allowed choices are vixie, skip, literal'],
  ])('refuses %s with what to do', async (words, message) => {
    const said = await say('preview', ...words)
    expect(said.notes.join('\n')).toContain(message)
    expect(said.exitCode).toBe(2)
  })
})

describe('schedule explain-dst', () => {
  it('shows what each mode does when clocks change, of this year if none is said', async () => {
    const said = await say('explain-dst', '30 1,2 * * *', '--zone', 'America/New_York')
    expect(said.lines).toEqual([
      'DATE        CLOCK CHANGE    AFFECTED TIMES  VIXIE  SKIP    LITERAL',
      '2026-03-08  02:00 to 03:00  02:30           03:00  no run  no run',
      '2026-11-01  02:00 to 01:00  01:30           01:30  01:30   01:30, again 01:30',
    ])
  })

  it('tells the same as objects', async () => {
    const said = await say('explain-dst', '0 12 * * *', '--zone', 'Pacific/Apia', '--year', '2011', '--json')
    expect(JSON.parse(said.lines.at(-1)!)).toEqual({
      utc: '2011-12-30T10:00:00Z',
      from: '2011-12-30 00:00',
      to: '2011-12-31 00:00',
      times: ['2011-12-30 12:00'],
      vixie: ['2011-12-31T00:00:00+14:00', '2011-12-31T12:00:00+14:00'],
      skip: ['2011-12-31T12:00:00+14:00'],
      literal: ['2011-12-31T12:00:00+14:00'],
    })
  })

  it.each([
    [['@daily', '--zone', 'Asia/Tokyo'], 'time zone Asia/Tokyo has no clock changes in 2026'],
    [['@every 1h'], '@every 1h does not use local time, so daylight saving time does not affect it'],
  ])('says of %s that nothing happens', async (words, note) => {
    expect(await say('explain-dst', ...words)).toEqual({ exitCode: 0, notes: [note], lines: [] })
  })
})

describe('schedules of a broker', () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await MemoryBroker.hosting(scheduler.another())
    await broker.createTopic(await broker.connect(), 'jobs')
  })
  afterAll(() => broker.stop())
  const sayTheBroker = (words: string) => sayTo(broker.port, `schedule ${words} --http ${broker.httpUrl}`)

  it('are set, shown, paused, triggered and deleted', async () => {
    expect((await sayTheBroker('list')).notes).toEqual(['no schedules'])
    expect((await sayTheBroker('runs tea')).notes).toEqual(['error: schedule tea does not exist'])
    const times = "--zone Asia/Tokyo --start '2199-01-01 00:00' --jitter 1m --exclude 2199-01-02 --limit 3"
    const record = '--topic jobs --key k --value v --header a=b --misfire window --misfire-window 1h'
    expect((await sayTheBroker(`set tea '0 9 * * *' ${times} ${record}`)).notes).toEqual([
      'saved schedule tea, next run: 2199-01-01T00:00:00.000Z',
    ])
    expect(jsonOf(await sayTheBroker('get tea --json'))).toMatchObject([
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
    expect((await sayTheBroker('get tea')).lines).toContain('  zone Asia/Tokyo')
    expect((await sayTheBroker('next tea')).lines.map((line) => line.slice(0, 13))).toEqual([
      '2199-01-01T00',
      '2199-01-03T00',
      '2199-01-04T00',
    ])
    expect((await sayTheBroker('pause tea')).notes).toEqual(['paused schedule tea'])
    expect((await sayTheBroker('list')).lines[1]).toMatch(/^tea +0 9 .* paused$/)
    expect((await sayTheBroker('resume tea')).notes).toEqual([
      'resumed schedule tea, next run: 2199-01-01T00:00:00.000Z',
    ])
    expect((await sayTheBroker('trigger tea')).notes[0]).toMatch(/^triggered schedule run tea@20/)
    await sayTheBroker('set old @yearly --zone Asia/Tokyo --topic jobs')
    expect((await sayTheBroker('backfill old --from 2020-01-01 --until 2021-01-01')).notes).toEqual([
      'backfilling 1 run of schedule old',
    ])
    while ((await sayTheBroker('runs old')).lines.length < 2);
    expect((await sayTheBroker('runs old')).lines[1]).toContain('old       2019-12-31T15:00:00.000Z')
    expect((await sayTheBroker('runs')).lines).toHaveLength(3)
    expect((await sayTheBroker('delete old')).notes).toEqual(['deleted schedule old'])
    expect((await sayTheBroker('delete tea')).notes).toEqual(['deleted schedule tea'])
    expect(await sayTheBroker('delete tea')).toMatchObject({
      exitCode: 3,
      notes: ['error: schedule tea does not exist'],
    })
  })

  it('are deleted together where one depends on the other, or none of them where one is not there', async () => {
    for (const words of ['s1 @manually', 's2 @manually', 'dep --after s1'])
      await sayTheBroker(`set ${words} --topic jobs`)
    expect((await sayTheBroker('delete s1')).notes[0]).toContain(
      'cannot delete schedule s1 because dep depends on it',
    )
    expect((await sayTheBroker('delete s1 nosuch dep')).notes).toEqual([
      'error: schedule nosuch does not exist',
    ])
    expect((await sayTheBroker('delete s1 s2 dep')).notes).toEqual([
      'deleted schedule s2',
      'deleted schedule dep',
      'deleted schedule s1',
    ])
  })

  it('are not imported if they had finished when they were exported', async () => {
    const file = join(testDirectory(), 'finished.json')
    const state = { next: null, paused: false }
    const finished = { id: 'done', pattern: '@at 2020-01-01T00:00:00Z', target: { topic: 'jobs' }, state }
    await writeFile(file, JSON.stringify(finished))
    expect((await sayTheBroker(`import ${file}`)).notes).toEqual([
      'skipped 1 of 1 schedules, because they had no further runs when they were exported',
      'imported 0 schedules',
    ])
  })

  it('say what is wrong with times that are past, or are not yet', async () => {
    expect((await sayTheBroker("set once '@at 2020-01-01T00:00:00Z' --topic jobs")).notes).toEqual([
      expect.stringContaining('passed more than a minute ago'),
    ])
    await sayTheBroker('set once @yearly --topic jobs')
    expect((await sayTheBroker('set once @yearly --end 2020-01-01 --topic jobs')).notes).toEqual([
      'saved schedule once, next run: never (all of its run times are in the past)',
    ])
    expect((await sayTheBroker('set once @manually --topic jobs')).notes).toEqual([
      'saved schedule once, next run: never',
    ])
    const fill = (times: string) => sayTheBroker(`backfill once ${times}`)
    expect(await fill('--from 2021-01-01 --until 2020-01-01')).toMatchObject({
      exitCode: 2,
      notes: ['error: --from (2021-01-01) must be earlier than --until (2020-01-01)'],
    })
    expect((await fill('--from 2199-01-01')).notes).toEqual([
      'error: --from must be in the past, got 2199-01-01',
    ])
    expect((await sayTheBroker('runs nosuch')).notes).toEqual(['error: schedule nosuch does not exist'])
    await sayTheBroker('delete once')
  })

  it('run after others', async () => {
    await sayTheBroker('set first @manually --topic jobs')
    await sayTheBroker('set leased @manually --topic jobs --lease 1m --attempts 2')
    expect(jsonOf(await sayTheBroker('get leased --json'))).toMatchObject([
      { target: { topic: 'jobs', lease_ms: 60_000 }, retry: { attempts: 2 } },
    ])
    expect((await sayTheBroker('set second --topic jobs --after first:completion --any')).notes).toEqual([
      'saved schedule second, next run: after its dependencies',
    ])
    expect(jsonOf(await sayTheBroker('get second --json'))).toMatchObject([
      { pattern: '@manually', depends_on: { any: [{ id: 'first', on: 'completion' }] } },
    ])
    await sayTheBroker('trigger first')
    while ((await sayTheBroker('runs second')).lines.length < 2);
    expect((await sayTheBroker('delete first')).notes).toEqual([
      'error: cannot delete schedule first because second depends on it: delete or change second first',
    ])
    await sayTheBroker('delete second first')
    expect((await sayTheBroker('set second --topic jobs --after first:soon')).exitCode).toBe(2)
  })

  it('go to a file and come back from it', async () => {
    const directory = testDirectory()
    const file = join(directory, 'schedules.jsonl')
    const lines = Array.from({ length: 250 }, (_, index) =>
      JSON.stringify({ id: `s${index}`, pattern: '@yearly', target: { topic: 'jobs' } }),
    )
    await writeFile(file, lines.join('\n'))
    expect((await sayTheBroker(`import ${file}`)).notes).toEqual(['imported 250 schedules'])
    const listed = await sayTheBroker('list --count 240 --json')
    expect(listed.notes).toEqual(['showing the first 240 schedules; use --count to show more'])
    await writeFile(file, listed.out)
    expect((await sayTheBroker(`import ${file}`)).notes).toEqual(['imported 240 schedules'])
    await writeFile(file, 'tea')
    expect((await sayTheBroker(`import ${file}`)).notes).toEqual([
      `error: line 1 of ${file} is not a valid schedule: expected one JSON object per line`,
    ])
  })

  it('are done by workers, each run by a program', async () => {
    const directory = testDirectory()
    const out = join(directory, 'out')
    await sayTheBroker('set job @manually --worker jobs --value tea --attempts 1 --overlap buffer_all')
    for (let count = 0; count < 2; count++) await sayTheBroker('trigger job')
    const line = `'(cat; echo " $MILLRACE_SCHEDULE_ID $MILLRACE_RUN_TOKEN") >> ${out}'`
    const done = await sayTheBroker(`worker jobs --run ${line} --count 1`)
    const completed = expect.stringMatching(/^job@20\S+ completed$/)
    expect([done.exitCode, ...done.notes]).toEqual([
      0,
      'worker jobs is waiting for scheduled runs',
      completed,
    ])
    expect(await readFile(out, 'utf8')).toMatch(/^tea job \d+\n$/)
    expect((await sayTheBroker("worker jobs --run 'exit 3' --count 1")).notes[1]).toMatch(/ failed$/)
    expect(jsonOf(await sayTheBroker('runs job --json'))).toMatchObject([
      { state: 'failed', error: 'exit code 3' },
      { state: 'completed', error: null },
    ])
    expect((await sayTheBroker('set job @manually')).notes[0]).toContain('needs exactly one target')
  })
})
