import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { counterService } from '../../extensions/counters/service.ts'
import { runCli as runProgram } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(counterService.clone())
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `counter ${args} --http ${broker.httpUrl}`)

describe('millrace counter', () => {
  it('increments, shows, resets and deletes counters', async () => {
    expect((await cli('add web home about')).lines).toEqual(['home 1', 'about 1'])
    expect((await cli('add web home --by -4')).lines).toEqual(['home -3'])
    expect((await cli('get web about home')).lines).toEqual(['about 1', 'home -3'])
    expect((await cli('list web')).lines).toEqual(['NAME   VALUE', 'about      1', 'home      -3'])
    expect((await cli('reset web home')).lines).toEqual(['home -3'])
    expect(jsonOf(await cli('delete web home --json'))).toEqual([{ name: 'home', value: '0' }])
    expect(jsonOf(await cli('list web --json'))).toEqual([{ name: 'about', value: '1' }])
    expect((await cli('list web --prefix b')).notes).toEqual(['no counters'])
  })

  it('applies an increment once per idempotency key', async () => {
    const order = 'add web orders --idempotency-key order-17'
    for (let time = 0; time < 2; time++) expect((await cli(order)).lines).toEqual(['orders 1'])
    expect((await cli(`${order} --by 2`)).notes.join()).toContain('use a new key for each request')
  })

  it('reports an idempotency key that is not a valid header value as a usage error', async () => {
    const { exitCode, notes } = await cli('add web orders --idempotency-key 注文-17')
    expect(notes.join()).toContain("invalid --idempotency-key '注文-17'")
    expect(exitCode).toBe(2)
  })

  it('limits the list to --count entries', async () => {
    await cli('add many a b c')
    const page = await cli('list many --count 2')
    expect(page.lines).toHaveLength(3)
    expect(page.notes).toEqual(['the list stops after 2 results, and more may exist: raise --count'])
    expect((await cli('list many --count 3')).notes).toEqual([])
  })

  it('lists all counters by default, and reports a shorter list also in JSON', async () => {
    await cli(`add month ${Array.from({ length: 150 }, (_, index) => `customer-${index}`).join(' ')}`)
    const all = await cli('list month --json')
    expect([jsonOf(all).length, all.notes]).toEqual([150, []])
    const { notes } = await cli('list month --json --count 100')
    expect(notes.map((line) => JSON.parse(line))).toMatchObject([{ truncated: true, count: 100 }])
  })

  it('lists namespaces if none is specified', async () => {
    await cli('add listed-1 a b')
    await cli('configure listed-1 --ttl 30d')
    await cli('add listed-2 a')
    expect((await cli('list --prefix listed')).lines).toEqual([
      'NAMESPACE  COUNTERS  SETTINGS',
      'listed-1          2  ttl 30d',
      'listed-2          1  -',
    ])
    expect(jsonOf(await cli('list --prefix listed-2 --json'))).toEqual([{ name: 'listed-2', counters: 1 }])
  })

  it('shows the increase within a time window', async () => {
    await cli('add timed a --by 5')
    await cli('get timed a --window 1h')
    await cli('add timed a')
    expect((await cli('get timed a --window 1h')).out).toMatch(/^a 6, 1 since 20\S+Z\n$/)
  })

  it('shows and changes the settings of a namespace', async () => {
    expect((await cli('configure kept')).lines).toEqual(['kept: no settings'])
    expect((await cli('configure kept --windows on --ttl 30d')).lines).toEqual(['kept: windows on, ttl 30d'])
    expect((await cli('configure kept --zone Europe/Berlin --ttl none')).exitCode).toBe(0)
    expect(jsonOf(await cli('configure kept --json'))).toEqual([{ windows: true, zone: 'Europe/Berlin' }])
    expect((await cli('configure kept --windows off')).lines).toEqual(['kept: no settings'])
    await cli('configure kept --ttl 1h')
    expect((await cli('configure kept --clear')).lines).toEqual(['kept: no settings'])
    expect((await cli('configure kept')).lines).toEqual(['kept: no settings'])
  })

  it('counts distinct elements per counter or as a union', async () => {
    expect((await cli('uniq seen mon --add ann --add bob')).lines).toEqual(['mon 2'])
    expect((await cli('uniq seen tue,wed --add bob --add cy')).lines).toEqual(['tue,wed 2'])
    expect((await cli('uniq seen mon tue,wed')).lines).toEqual(['mon 2', 'tue,wed 2'])
    expect((await cli('uniq seen mon tue,wed --union')).lines).toEqual(['union 3'])
    expect((await cli('uniq seen mon tue,wed --union --window 5m')).lines).toEqual([
      expect.stringMatching(/^union 3, 0 since \d{4}-/),
    ])
    expect((await cli('uniq seen mon --add dan --window 5m')).lines[0]).toMatch(/^mon 3, 1 since /)
    expect(jsonOf(await cli('uniq seen mon --json'))).toEqual([{ name: 'mon', uniques: 3 }])
  })

  it('shows top-k items and quantiles', async () => {
    const added = 'top web words --add soup --add soup --add bread --count'
    expect((await cli(`${added} 1`)).lines).toEqual(['ITEM  COUNT  ERROR', 'soup      2      0'])
    expect((await cli('quantile web words')).notes).toEqual([
      'this counter has no top-k or quantile data yet; use --add to add some',
    ])
    expect((await cli('quantile web words --add 7 --add -7 --at 0,1')).lines).toEqual([
      'QUANTILE     VALUE',
      '       0  -7.01072',
      '       1   7.01072',
    ])
    expect(jsonOf(await cli('top web words --count 1 --json'))).toEqual([
      { name: 'words', top: [{ item: 'soup', count: 2, error: 0 }] },
    ])
  })

  it.each([
    ['configure web --ttl soon', 2, 'ttl must be a duration'],
    ['configure web --windows maybe', 2, 'Allowed choices are on, off'],
    ['configure plain --zone Europe/Berlin', 2, 'the counter namespace setting "zone" requires "windows"'],
    ['configure a/b', 2, 'a counter namespace must be a valid topic name'],
    ['top web nowhere', 3, 'counter nowhere does not exist'],
    ['quantile web home --add many', 2, 'a number between -1e15 and 1e15'],
    ['uniq web nowhere', 3, 'counter nowhere does not exist'],
    ['get web nowhere', 3, 'counter nowhere does not exist in namespace web'],
    ['get web ..', 2, 'a counter name must have'],
    ['add a/b home', 2, 'a counter namespace must be a valid topic name'],
    ['add web home --by many', 2, 'expected a signed 64-bit integer'],
    ['watch web nowhere', 3, 'counter nowhere does not exist'],
  ])('rejects "%s" with a helpful error', async (args, exitCode, message) => {
    const result = await cli(args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(exitCode)
  })

  it('names the counter whose increment failed', async () => {
    await cli('add full a --by 9223372036854775807')
    const result = await cli('add full b a')
    expect([result.exitCode, result.lines]).toEqual([1, ['b 1']])
    expect(result.notes).toEqual([
      'error: failed to increment counter a: the counter would overflow a signed 64-bit integer',
    ])
  })
})

it('counter watch prints each change until interrupted', async () => {
  const environment = new ManualEnvironment()
  const settle = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const dependencies = { environment, services: [counterService.clone()] }
  const other = await settle(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
  const http = other.httpUrl.replace('http://', '')
  const counterCli = (args: string) => settle(runCli(other.port, `counter ${args} --http ${http}`))
  await counterCli('add web home')
  const io = new FakeIo(environment)
  const watching = runProgram(['counter', 'watch', 'web', 'home', '--http', http], io)
  await until(() => io.outText.includes('home 1'), { environment })
  await counterCli('add web home')
  await until(() => io.outText.includes('home 2'), { environment })
  io.interrupt()
  expect(await settle(watching)).toBe(0)
  expect(io.outText).toMatch(/^2023-11-14T\S+ {2}home 1\n2023-11-14T\S+ {2}home 2\n$/)
  const secondWatch = runProgram(['counter', 'watch', 'web', 'home', '--http', http], io)
  await until(() => io.outText.split('\n').length > 3, { environment })
  await counterCli('delete web home')
  expect(await settle(secondWatch)).toBe(3)
  await settle(other.stop())
})
