import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { testDirectory } from '../../test/support/test-directory.ts'
import { advanceUntilSettled, until } from '../../test/support/turns.ts'
import { run } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(rateLimiter)
})
afterAll(() => broker.stop())

const say = (words: string) => sayTo(broker.port, `limit ${words} --http ${broker.httpUrl}`)

describe('millrace limit', () => {
  it.each(['leaky_bucket', 'sliding_window'])('accepts the algorithm %s', async (name) => {
    const { notes } = await say(`set ${name} --algorithm ${name} --limit 2 --window 1h --domain aliases`)
    expect(notes).toEqual([`created rate limit ${name}: algorithm ${name}, limit 2, window 1h`])
  })

  it('suggests NAME=KEY if a key is passed as a separate argument', async () => {
    await say('set login --limit 3 --window 1h --domain hint')
    expect(await say('check login alice --domain hint')).toMatchObject({
      exitCode: 3,
      notes: ['error: rate limit alice does not exist; if it is a key, write login=alice'],
    })
    for (const words of ['alice', 'login=bob alice'])
      expect((await say(`check ${words} --domain hint`)).notes).toEqual([
        'error: rate limit alice does not exist',
      ])
  })

  it('makes limits, lists and describes them, and takes them away', async () => {
    const own = (words: string) => say(`${words} --domain own`)
    expect((await own('list')).notes).toEqual(['no rate limits'])
    const made = await own('set login --limit 3 --window 1h')
    expect([made.exitCode, made.notes]).toEqual([
      0,
      ['created rate limit login: algorithm token_bucket, limit 3, window 1h'],
    ])
    await own('set jobs --algorithm concurrency --limit 2 --lease 1m --match team=* --share low=0.5')
    await own('check login=ann --cost 3')
    await own('check login=ann')
    expect((await own('list')).lines).toEqual([
      'NAME   LIMIT  WINDOW  ALGORITHM     ALLOWED  REJECTED  SHADOW  KEYS',
      'login      3  1h      token_bucket        1         1       0     1',
      'jobs       2  -       concurrency         0         0       0     0',
    ])
    expect((await own('describe jobs')).lines).toEqual([
      'jobs',
      '  algorithm concurrency',
      '  limit 2',
      '  lease 1m',
      '  match team=*',
      '  shares low=0.5',
      '  allowed 0 (0 with less than 20% of the limit remaining)',
      '  rejected 0',
      '  tracked keys 0',
    ])
    expect((await own('set login --limit 5 --window 1h')).notes[0]).toContain('replaced rate limit login')
    expect(jsonOf(await own('describe login --json'))).toMatchObject([{ limit: 5, counts: { rejected: 1 } }])
    expect((await own('delete login jobs')).notes).toEqual([
      'deleted rate limit login',
      'deleted rate limit jobs',
    ])
    expect(jsonOf(await own('list --json'))).toEqual([])
  })

  it('asks limits, and says by its exit code whether something may pass', async () => {
    await say('set per-user --limit 2 --window 1h --match user=*')
    await say('set all --limit 10 --window 1h')
    const allowed = await say('check all per-user=ann --cost 2')
    expect([allowed.exitCode, allowed.lines]).toEqual([0, ['allowed: 0 of 2 remaining in per-user']])
    const rejected = await say('check --descriptor user=ann')
    expect(rejected.exitCode).toBe(1)
    expect(rejected.out).toMatch(/^rejected by per-user: 0 of 2 remaining in per-user; retry in [\dm]+s\n$/)
    expect((await say('check per-user=ann --cost 3')).out).toContain('a retry cannot succeed at this cost')
    expect((await say('check --descriptor path=/')).lines).toEqual(['allowed: no rate limit applies'])
    const reset = await say('check per-user=ann --action reset')
    expect([reset.exitCode, reset.lines]).toEqual([0, ['2 of 2 remaining in per-user']])
    const block = await say('check per-user=ann --action block --for 10m')
    expect([block.exitCode, block.lines]).toEqual([0, ['0 of 2 remaining in per-user']])
    expect(jsonOf(await say('check per-user=ann --json'))).toMatchObject([{ allowed: false, status: 429 }])
  })

  it('shows who uses most of a limit, and who is rejected most', async () => {
    const own = (words: string) => say(`${words} --domain top`)
    await own('set login --limit 3 --window 1h')
    expect((await own('top login')).notes).toEqual([
      expect.stringMatching(/^no requests were allowed in the last 1m/),
    ])
    for (const check of ['ann', 'bob --cost 3', 'bob', 'bob']) await own(`check login=${check}`)
    const top = await own('top login')
    expect(top.lines).toEqual(['KEY  USED  REJECTED', 'bob     3         2', 'ann     1         0'])
    expect(top.notes).toEqual([expect.stringMatching(/^rate limit totals for the last [12]m/)])
    expect(jsonOf(await own('top login --by rejected --json'))).toEqual([
      { key: 'bob', used: 3, rejected: 2 },
    ])
    expect((await own('top login --top 1')).lines).toHaveLength(2)
  })

  it('gives out places, and takes them back', async () => {
    await say('set job --algorithm concurrency --limit 1 --lease 1h')
    const [, lease] = /lease: (\S+)/.exec((await say('check job')).out)!
    expect((await say('check job')).exitCode).toBe(1)
    await say(`check job --action release --lease ${lease}`)
    expect((await say('check job')).exitCode).toBe(0)
  })

  it.each([
    ['set a', 2, 'limit is required'],
    ['set a --limit 3', 2, 'window is required for a rate limit: a duration such as 1m'],
    ['set a --limit many --window 1m', 2, 'expected an integer'],
    ['set a --limit 3 --window 1m --algorithm magic', 2, 'Allowed choices are token_bucket'],
    ['set a --limit 3 --window 1m --share low=2', 2, 'with a fraction from 0 to 1'],
    ['set __proto__ --limit 3 --window 1m', 2, 'the rate limit name must have'],
    ['set a --limit 3 --window 1m --domain ..', 2, 'domain must have'],
    ['describe ..', 2, "invalid rate limit name '..': the name must have"],
    ['top knwon', 3, 'did you mean known?'],
    ['top known --by name', 2, 'Allowed choices are used, rejected'],
    ['delete knwon', 3, 'rate limit knwon does not exist; did you mean known?'],
    ['check', 2, 'specify the rate limits to check'],
    ['check known --descriptor a=b', 2, 'specify the rate limits to check'],
    ['check known --action block', 2, 'the action "block" requires a "for" duration'],
    ['check knwon', 3, 'did you mean known?'],
    ['check known:ann', 2, "invalid rate limit name 'known:ann': use NAME or NAME=KEY"],
  ])('refuses %s with what to do', async (words, exitCode, message) => {
    await say('set known --limit 1 --window 1m')
    const said = await say(words)
    expect(said.notes.join('\n')).toContain(message)
    expect(said.exitCode).toBe(exitCode)
  })

  it('says so where nobody serves HTTP, or what does is no broker', async () => {
    const noHttp = await sayTo(broker.port, `limit list --http 127.0.0.1:${broker.port}`)
    expect(noHttp.exitCode).toBe(4)
    expect(noHttp.notes).toEqual([
      expect.stringContaining("cannot reach the broker's HTTP API at 127.0.0.1:"),
    ])
    const server = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const stranger = await sayTo(broker.port, `limit list --http 127.0.0.1:${port}`)
    expect(stranger.notes).toEqual([
      `error: the HTTP server at 127.0.0.1:${port} did not return JSON: check that it is a Millrace broker`,
    ])
    server.close()
  })
})

describe('limit watch', () => {
  it('shows what came of the checks of each second, until it is interrupted', async () => {
    const environment = new ManualEnvironment()
    const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
    const around = { environment, systems: [rateLimiter.another()] }
    const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
    const http = other.httpUrl.replace('http://', '')
    const ask = (words: string) => inTime(sayTo(other.port, `limit ${words} --http ${http}`))
    expect((await ask('watch')).notes).toEqual([
      'error: there are no rate limits to watch; create a limit first',
    ])
    await ask('set idle --limit 3 --window 1h')
    await ask('set login --limit 3 --window 1h')
    await ask('check login')
    const io = new FakeIo(environment)
    const watching = run(['limit', 'watch', '--http', http], io)
    await until(() => io.notes.length > 0, { environment })
    expect(io.notes).toEqual(['watching 2 rate limits'])
    // Both in one request, and so in one second.
    await inTime(
      fetch(`${other.httpUrl}/v1/limit-checks`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify([{ name: 'login', cost: 2 }, { name: 'login' }]),
      }),
    )
    await until(() => io.outText !== '', { environment })
    io.interrupt()
    expect(await inTime(watching)).toBe(0)
    expect(io.outText).toMatch(/^2023-11-14T\S+ {2}login {2}allowed 1, near 1, rejected 1\n$/)
    const cut = run(['limit', 'watch', '--http', http], io)
    await until(() => io.notes.length > 1, { environment })
    await inTime(other.stop())
    expect(await inTime(cut)).toBe(4)
  })
})

it('a limit with events writes to its topic whom it refuses, or nearly', async () => {
  const environment = new ManualEnvironment()
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const around = { environment, systems: [rateLimiter.another()] }
  const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
  const ask = (words: string) => inTime(sayTo(other.port, words))
  const http = `--http ${other.httpUrl.replace('http://', '')}`
  await ask('topic create noticed --partitions 1')
  await ask(`limit set login --limit 2 --window 1h --events noticed ${http}`)
  for (const key of ['bob', 'ann --cost 2', 'ann']) await ask(`limit check login=${key} ${http}`)
  const said = await ask('consume noticed --count 1 --from beginning')
  expect(said.lines).toEqual([
    expect.stringMatching(
      /\{"domain":"default","limit":"login","key":"ann","near":1,"rejected":[01],"shadow":0\}$/,
    ),
  ])
  await inTime(other.stop())
})

describe('limit import', () => {
  const folder = testDirectory()
  const file = join(folder, 'ratelimit.yaml')
  const TEXT = `domain: edge
descriptors:
  - key: remote_address
    rate_limit: { unit: second, requests_per_unit: 10 }
`

  it('makes the limits of Envoy’s configuration in its domain', async () => {
    writeFileSync(file, TEXT)
    const line =
      'rate limit remote_address: algorithm fixed_window, limit 10, window 1s, descriptor remote_address'
    const dry = await say(`import ${file} --dry-run`)
    expect(dry.notes.slice(1)).toEqual([`would create ${line}`, '2 imported rate limits in domain edge'])
    expect((await say('list --domain edge')).notes).toEqual(['no rate limits'])
    expect((await say(`import ${file}`)).notes[1]).toBe(`created ${line}`)
    const asked = await say('check --descriptor remote_address=10.0.0.1 --domain edge')
    expect(asked.lines).toEqual(['allowed: 9 of 10 remaining in remote_address'])
    expect((await say(`import ${file}`)).notes).toEqual(['2 imported rate limits in domain edge'])
  })

  it('changes nothing if a line cannot be converted', async () => {
    writeFileSync(file, `${TEXT.replace('edge', 'part')}  - { key: a, rate_limit: { unit: blink } }\n`)
    const rejected = await say(`import ${file}`)
    expect(rejected.exitCode).toBe(1)
    expect(rejected.notes[0]).toContain(`${file}:5: unit must be one of`)
    expect((await say('list --domain part')).notes).toEqual(['no rate limits'])
  })

  it('deletes the imported limits that are no longer in the file, and no others', async () => {
    await say('set own --limit 1 --window 1s --match a=* --domain again')
    writeFileSync(file, TEXT)
    await say(`import ${file} --domain again`)
    writeFileSync(file, TEXT.replace('remote_address', 'user'))
    const { notes } = await say(`import ${file} --domain again`)
    expect(notes[0]).toContain('warning: rate limit own in domain again was not imported')
    expect(notes[2]).toBe('deleted rate limit remote_address: no longer in the file')
    const names = ['own', 'envoy.counters', 'user'].map((name) => ({ name }))
    expect(jsonOf(await say('list --domain again --json'))).toMatchObject(names)
    writeFileSync(file, TEXT.replace('remote_address', 'own'))
    expect((await say(`import ${file} --domain again`)).notes[0]).toContain(
      `${file}:3: domain again already has a rate limit own that was not imported`,
    )
  })

  it('says what is wrong with a file', async () => {
    writeFileSync(file, 'a: [')
    expect((await say(`import ${file}`)).notes[0]).toContain(`${file}:1: invalid YAML`)
    expect((await say('import nowhere.yaml')).notes[0]).toContain('cannot read nowhere.yaml: ENOENT')
    writeFileSync(file, 'a: b')
    expect((await say(`import ${file}`)).notes[0]).toContain(`${file}:1: unknown key 'a'`)
  })
})
