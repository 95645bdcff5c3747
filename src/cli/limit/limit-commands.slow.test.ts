import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { rateLimiterService } from '../../extensions/rate-limiter/service.ts'
import { runCli as runProgram } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(rateLimiterService)
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `limit ${args} --http ${broker.httpUrl}`)

describe('millrace limit', () => {
  it.each(['leaky_bucket', 'sliding_window'])('accepts the algorithm %s', async (name) => {
    const { notes } = await cli(`set ${name} --algorithm ${name} --limit 2 --window 1h --domain aliases`)
    expect(notes).toEqual([`created rate limit ${name}: algorithm ${name}, limit 2, window 1h`])
  })

  it('partitions a domain by key', async () => {
    const partitionBy = async (flags = '') => jsonOf(await cli(`domain wide --json${flags}`))
    expect(await partitionBy()).toEqual([{ domain: 'wide', partition_by: 'domain' }])
    await partitionBy(' --partition-by key')
    expect(await partitionBy()).toEqual([{ domain: 'wide', partition_by: 'key' }])
  })

  it('suggests NAME=KEY if a key is passed as a separate argument', async () => {
    await cli('set login --limit 3 --window 1h --domain hint')
    expect(await cli('check login alice --domain hint')).toMatchObject({
      exitCode: 3,
      notes: ['error: rate limit alice does not exist; if it is a key, write login=alice'],
    })
    for (const args of ['alice', 'login=bob alice'])
      expect((await cli(`check ${args} --domain hint`)).notes).toEqual([
        'error: rate limit alice does not exist',
      ])
  })

  it('creates, lists, describes and deletes limits', async () => {
    const cliInDomain = (args: string) => cli(`${args} --domain own`)
    expect((await cliInDomain('list')).notes).toEqual(['no rate limits'])
    const created = await cliInDomain('set login --limit 3 --window 1h')
    expect([created.exitCode, created.notes]).toEqual([
      0,
      ['created rate limit login: algorithm token_bucket, limit 3, window 1h'],
    ])
    await cliInDomain('set jobs --algorithm concurrency --limit 2 --lease 1m --match team=* --share low=0.5')
    await cliInDomain('check login=ann --cost 3')
    await cliInDomain('check login=ann')
    expect((await cliInDomain('list')).lines).toEqual([
      'NAME   LIMIT  WINDOW  ALGORITHM     ALLOWED  REJECTED  SHADOW  KEYS',
      'login      3  1h      token_bucket        1         1       0     1',
      'jobs       2  -       concurrency         0         0       0     0',
    ])
    expect((await cliInDomain('describe jobs')).lines).toEqual([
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
    expect((await cliInDomain('set login --limit 5 --window 1h')).notes[0]).toContain(
      'updated rate limit login',
    )
    expect(jsonOf(await cliInDomain('describe login --json'))).toMatchObject([
      { limit: 5, counts: { rejected: 1 } },
    ])
    expect((await cliInDomain('delete login jobs')).notes).toEqual([
      'deleted rate limit login',
      'deleted rate limit jobs',
    ])
    expect(jsonOf(await cliInDomain('list --json'))).toEqual([])
  })

  it('checks limits and reports the result in the exit code', async () => {
    await cli('set per-user --limit 2 --window 1h --match user=*')
    await cli('set all --limit 10 --window 1h')
    const allowed = await cli('check all per-user=ann --cost 2')
    expect([allowed.exitCode, allowed.lines]).toEqual([0, ['allowed: 0 of 2 remaining in per-user']])
    const rejected = await cli('check --descriptor user=ann')
    expect(rejected.exitCode).toBe(1)
    expect(rejected.out).toMatch(/^rejected by per-user: 0 of 2 remaining in per-user; retry in [\dm]+s\n$/)
    expect((await cli('check per-user=ann --cost 3')).out).toContain('a retry cannot succeed at this cost')
    expect((await cli('check --descriptor path=/')).lines).toEqual(['allowed: no rate limit applies'])
    const reset = await cli('check per-user=ann --action reset')
    expect([reset.exitCode, reset.lines]).toEqual([0, ['2 of 2 remaining in per-user']])
    const block = await cli('check per-user=ann --action block --for 10m')
    expect([block.exitCode, block.lines]).toEqual([0, ['0 of 2 remaining in per-user']])
    expect(jsonOf(await cli('check per-user=ann --json'))).toMatchObject([{ allowed: false, status: 429 }])
  })

  it('fails to block a key of a rate limit in shadow mode', async () => {
    await cli('set trial --limit 2 --window 1h --shadow --domain trials')
    const block = await cli('check trial=ann --action block --for 10m --domain trials')
    expect([block.exitCode, block.notes.join()]).toEqual([
      1,
      expect.stringContaining('the key is not blocked'),
    ])
  })

  it('shows the top keys by usage and by rejections', async () => {
    const cliInDomain = (args: string) => cli(`${args} --domain top`)
    await cliInDomain('set login --limit 3 --window 1h')
    expect((await cliInDomain('top login')).notes).toEqual([
      expect.stringMatching(/^no requests were allowed in the last (1m\d\ds|2m00s) by/),
    ])
    for (const check of ['ann', 'bob --cost 3', 'bob', 'bob']) await cliInDomain(`check login=${check}`)
    await cliInDomain('override set login ann --limit 50')
    const top = await cliInDomain('top login')
    expect(top.lines).toEqual([
      'KEY  USED  REJECTED  OVERRIDE',
      'bob     3         2         -',
      'ann     1         0        50',
    ])
    expect(top.notes).toEqual([expect.stringMatching(/^rate limit totals for the last [12]m/)])
    expect(jsonOf(await cliInDomain('top login --by rejected --json'))).toEqual([
      { key: 'bob', used: 3, rejected: 2 },
    ])
    expect((await cliInDomain('top login --top 1')).lines).toHaveLength(2)
  })

  it('acquires and releases concurrency slots', async () => {
    await cli('set job --algorithm concurrency --limit 1 --lease 1h')
    const [, lease] = /lease: (\S+)/.exec((await cli('check job')).out)!
    expect((await cli('check job')).exitCode).toBe(1)
    await cli(`check job --action release --lease ${lease}`)
    expect((await cli('check job')).exitCode).toBe(0)
  })

  it.each([
    ['set a', 2, 'limit is required'],
    ['set a --limit 3', 2, 'window is required for a rate limit: a duration such as 1m'],
    ['set a --limit many --window 1m', 2, 'expected an integer'],
    ['set a --limit 3 --window 1m --algorithm magic', 2, 'Allowed choices are token_bucket'],
    ['set a --limit 3 --window 1m --share low=2', 2, 'with a fraction from 0 to 1'],
    ['set __proto__ --limit 3 --window 1m', 2, "rate limit name '__proto__': the name must have"],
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
  ])('rejects "%s" with a helpful error', async (args, exitCode, message) => {
    await cli('set known --limit 1 --window 1m')
    const result = await cli(args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(exitCode)
  })

  it('reports an address that does not serve HTTP or is not a broker', async () => {
    const noHttp = await runCli(broker.port, `limit list --http 127.0.0.1:${broker.port}`)
    expect(noHttp.exitCode).toBe(4)
    expect(noHttp.notes).toEqual([
      expect.stringContaining("cannot reach the broker's HTTP API at 127.0.0.1:"),
    ])
    const server = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const notBroker = await runCli(broker.port, `limit list --http 127.0.0.1:${port}`)
    expect(notBroker.notes).toEqual([
      `error: the HTTP server at 127.0.0.1:${port} did not return JSON: check that it is a Millrace broker`,
    ])
    server.close()
  })
})

describe('limit watch', () => {
  it('prints per-second totals until interrupted', async () => {
    const environment = new ManualEnvironment()
    const settle = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
    const dependencies = { environment, services: [rateLimiterService.clone()] }
    const other = await settle(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
    const http = other.httpUrl.replace('http://', '')
    const otherCli = (args: string) => settle(runCli(other.port, `limit ${args} --http ${http}`))
    expect((await otherCli('watch')).notes).toEqual([
      'error: there are no rate limits to watch; create a limit first',
    ])
    await otherCli('set idle --limit 3 --window 1h')
    await otherCli('set login --limit 3 --window 1h')
    await otherCli('check login')
    const io = new FakeIo(environment)
    const watching = runProgram(['limit', 'watch', '--http', http], io)
    await until(() => io.notes.length > 0, { environment })
    expect(io.notes).toEqual(['watching 2 rate limits'])
    // Send both checks in one request, so that they count in the same second.
    await settle(
      fetch(`${other.httpUrl}/v1/limit-checks`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify([{ name: 'login', cost: 2 }, { name: 'login' }]),
      }),
    )
    await until(() => io.outText !== '', { environment })
    io.interrupt()
    expect(await settle(watching)).toBe(0)
    expect(io.outText).toMatch(/^2023-11-14T\S+ {2}login {2}allowed 1, near 1, rejected 1\n$/)
    const secondWatch = runProgram(['limit', 'watch', '--http', http], io)
    await until(() => io.notes.length > 1, { environment })
    await settle(other.stop())
    await until(() => io.notes.length > 2, { environment })
    expect(io.notes[2]).toMatch(/; retrying$/)
    io.interrupt()
    expect(await settle(secondWatch)).toBe(0)
  })
})

it('a limit with --events publishes the keys that are rejected or near the limit', async () => {
  const environment = new ManualEnvironment()
  const settle = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const dependencies = { environment, services: [rateLimiterService.clone()] }
  const other = await settle(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
  const otherCli = (args: string) => settle(runCli(other.port, args))
  const http = `--http ${other.httpUrl.replace('http://', '')}`
  await otherCli('topic create noticed --partitions 1')
  await otherCli(`limit set login --limit 2 --window 1h --events noticed ${http}`)
  for (const key of ['bob', 'ann --cost 2', 'ann']) await otherCli(`limit check login=${key} ${http}`)
  const result = await otherCli('consume noticed --count 1 --from beginning')
  expect(result.lines).toEqual([
    expect.stringMatching(
      /\{"domain":"default","limit":"login","key":"ann","near":1,"rejected":[01],"shadow":0\}$/,
    ),
  ])
  await settle(other.stop())
})

describe('limit import', () => {
  const folder = testDirectory()
  const file = join(folder, 'ratelimit.yaml')
  const TEXT = `domain: edge
descriptors:
  - key: remote_address
    rate_limit: { unit: second, requests_per_unit: 10 }
`

  it('creates the limits of an Envoy config file in its domain', async () => {
    writeFileSync(file, TEXT)
    const line =
      'rate limit remote_address: algorithm fixed_window, limit 10, window 1s, descriptor remote_address'
    const dry = await cli(`import ${file} --dry-run`)
    expect(dry.notes.slice(1)).toEqual([`would create ${line}`, '2 imported rate limits in domain edge'])
    expect((await cli('list --domain edge')).notes).toEqual(['no rate limits'])
    expect((await cli(`import ${file}`)).notes[1]).toBe(`created ${line}`)
    const checked = await cli('check --descriptor remote_address=10.0.0.1 --domain edge')
    expect(checked.lines).toEqual(['allowed: 9 of 10 remaining in remote_address'])
    expect((await cli(`import ${file}`)).notes).toEqual(['2 imported rate limits in domain edge'])
  })

  it('changes nothing if a line cannot be converted', async () => {
    writeFileSync(file, `${TEXT.replace('edge', 'part')}  - { key: a, rate_limit: { unit: blink } }\n`)
    const rejected = await cli(`import ${file}`)
    expect(rejected.exitCode).toBe(1)
    expect(rejected.notes[0]).toContain(`${file}:5: unit must be one of`)
    expect((await cli('list --domain part')).notes).toEqual(['no rate limits'])
  })

  it('deletes the imported limits that are no longer in the file, and no others', async () => {
    await cli('set own --limit 1 --window 1s --match a=* --domain again')
    writeFileSync(file, TEXT)
    await cli(`import ${file} --domain again`)
    writeFileSync(file, TEXT.replace('remote_address', 'user'))
    const { notes } = await cli(`import ${file} --domain again`)
    expect(notes[0]).toContain('warning: rate limit own in domain again was not imported')
    expect(notes[2]).toBe('deleted rate limit remote_address: no longer in the file')
    const names = ['own', 'envoy.counters', 'user'].map((name) => ({ name }))
    expect(jsonOf(await cli('list --domain again --json'))).toMatchObject(names)
    writeFileSync(file, TEXT.replace('remote_address', 'own'))
    expect((await cli(`import ${file} --domain again`)).notes[0]).toContain(
      `${file}:3: domain again already has a rate limit own that was not imported`,
    )
  })

  it('reports an invalid or missing file', async () => {
    writeFileSync(file, 'a: [')
    expect((await cli(`import ${file}`)).notes[0]).toContain(`${file}:1: invalid YAML`)
    expect((await cli('import nowhere.yaml')).notes[0]).toContain('file not found: nowhere.yaml')
    writeFileSync(file, 'a: b')
    expect((await cli(`import ${file}`)).notes[0]).toContain(`${file}:1: unknown key 'a'`)
  })
})
