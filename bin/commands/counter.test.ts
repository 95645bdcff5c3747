import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { counters } from '../../src/extensions/counters/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { advanceUntilSettled, until } from '../../test/support/turns.ts'
import { run } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(counters.another())
})
afterAll(() => broker.stop())

const say = (words: string) => sayTo(broker.port, `counter ${words} --http ${broker.httpUrl}`)

describe('millrace counter', () => {
  it('adds to counters, shows them, and takes them away', async () => {
    expect((await say('add web home about')).lines).toEqual(['home 1', 'about 1'])
    expect((await say('add web home --by -4')).lines).toEqual(['home -3'])
    expect((await say('get web about home')).lines).toEqual(['about 1', 'home -3'])
    expect((await say('list web')).lines).toEqual(['NAME   VALUE', 'about      1', 'home      -3'])
    expect((await say('reset web home')).lines).toEqual(['home -3'])
    expect(jsonOf(await say('delete web home --json'))).toEqual([{ name: 'home', value: '0' }])
    expect(jsonOf(await say('list web --json'))).toEqual([{ name: 'about', value: '1' }])
    expect((await say('list web --prefix b')).notes).toEqual(['no counters'])
  })

  it('counts the same command once under a key', async () => {
    const order = 'add web orders --idempotency-key order-17'
    for (let time = 0; time < 2; time++) expect((await say(order)).lines).toEqual(['orders 1'])
    expect((await say(`${order} --by 2`)).notes.join()).toContain('use a new key for each request')
  })

  it('lists as many as it is told to', async () => {
    await say('add many a b c')
    const some = await say('list many --count 2')
    expect(some.lines).toHaveLength(3)
    expect(some.notes).toEqual(['showing the first 2 results; increase --count to see more'])
    expect((await say('list many --count 3')).notes).toEqual([])
  })

  it('lists namespaces where none is named', async () => {
    await say('add listed-1 a b')
    await say('configure listed-1 --ttl 30d')
    await say('add listed-2 a')
    expect((await say('list --prefix listed')).lines).toEqual([
      'NAMESPACE  COUNTERS  SETTINGS',
      'listed-1          2  ttl 30d',
      'listed-2          1  -',
    ])
    expect(jsonOf(await say('list --prefix listed-2 --json'))).toEqual([{ name: 'listed-2', counters: 1 }])
  })

  it('shows what was added in a window', async () => {
    await say('add timed a --by 5')
    await say('get timed a --window 1h')
    await say('add timed a')
    expect((await say('get timed a --window 1h')).out).toMatch(/^a 6, 1 since 20\S+Z\n$/)
  })

  it('shows how a namespace is kept, and changes what it is told to', async () => {
    expect((await say('configure kept')).lines).toEqual(['kept: no settings'])
    expect((await say('configure kept --windows on --ttl 30d')).lines).toEqual(['kept: windows on, ttl 30d'])
    expect((await say('configure kept --zone Europe/Berlin --ttl none')).exitCode).toBe(0)
    expect(jsonOf(await say('configure kept --json'))).toEqual([{ windows: true, zone: 'Europe/Berlin' }])
    expect((await say('configure kept --windows off')).lines).toEqual(['kept: no settings'])
    await say('configure kept --ttl 1h')
    expect((await say('configure kept --clear')).lines).toEqual(['kept: no settings'])
    expect((await say('configure kept')).lines).toEqual(['kept: no settings'])
  })

  it('fails where a counter is not what its topic says', async () => {
    await say('configure brim --history-retention 30d')
    await sayTo(broker.port, 'topic create brim --config counter.enable=true')
    // The second record has no room, and is passed over.
    for (const by of ['9223372036854775807', '1'])
      await sayTo(broker.port, 'produce brim --key full', { input: [`${by}\n`] })
    await fetch(`${broker.httpUrl}/v1/counters/brim/full?mode=exact`)
    const said = await say('recount brim')
    expect([said.exitCode, ...said.lines]).toEqual([
      1,
      expect.stringMatching(
        /^full 9223372036854775807: should be -9223372036854775808, based on increments since 20/,
      ),
      '0 equal, 1 different, 0 unverified',
    ])
    expect(said.notes).toEqual([
      'error: recount found counters whose stored value differs from the recomputed value',
    ])
  })

  it('counts counters again, and says of which it could not see enough', async () => {
    await say('add checked old')
    const unseen = await say('recount checked old')
    expect([unseen.exitCode, ...unseen.lines]).toEqual([
      0,
      expect.stringMatching(/^old 1: unverified because the namespace has no history/),
      '0 equal, 0 different, 1 unverified',
    ])
    await say('configure checked --history-retention 30d')
    await say('add checked new --by 4')
    expect((await say('recount checked new')).lines[0]).toMatch(/^new 4: equal, based on increments since 20/)
    expect(jsonOf(await say('recount checked --prefix n --json'))).toEqual([
      { equal: 1, different: 0, unverified: 0 },
    ])
  })

  it('counts different elements, for each counter or for several together', async () => {
    expect((await say('uniq seen mon --add ann --add bob')).lines).toEqual(['mon 2'])
    expect((await say('uniq seen tue,wed --add bob --add cy')).lines).toEqual(['tue,wed 2'])
    expect((await say('uniq seen mon tue,wed')).lines).toEqual(['mon 2', 'tue,wed 2'])
    expect((await say('uniq seen mon tue,wed --union')).lines).toEqual(['union 3'])
    expect((await say('uniq seen mon tue,wed --union --window 5m')).lines).toEqual([
      expect.stringMatching(/^union 3, 0 since \d{4}-/),
    ])
    expect((await say('uniq seen mon --add dan --window 5m')).lines[0]).toMatch(/^mon 3, 1 since /)
    expect(jsonOf(await say('uniq seen mon --json'))).toEqual([{ name: 'mon', uniques: 3 }])
  })

  it('shows the items that were added most, and how values are spread', async () => {
    const added = 'top web words --add soup --add soup --add bread --count'
    expect((await say(`${added} 1`)).lines).toEqual(['ITEM  COUNT  ERROR', 'soup      2      0'])
    expect((await say('quantile web words')).notes).toEqual([
      'this counter has no top-k or quantile data yet; use --add to add some',
    ])
    expect((await say('quantile web words --add 7 --add -7 --at 0,1')).lines).toEqual([
      'QUANTILE     VALUE',
      '       0  -7.01072',
      '       1   7.01072',
    ])
    expect(jsonOf(await say('top web words --count 1 --json'))).toEqual([
      { name: 'words', top: [{ item: 'soup', count: 2, error: 0 }] },
    ])
  })

  it.each([
    [
      'merge web home --from 127.0.0.1:1 --origin there',
      4,
      "cannot reach the broker's HTTP API at 127.0.0.1:1",
    ],
    ['recount web nowhere', 3, 'counter nowhere does not exist'],
    ['configure web --ttl soon', 2, 'ttl must be a duration'],
    ['configure web --windows maybe', 2, 'Allowed choices are on, off'],
    ['configure plain --zone Europe/Berlin', 2, 'the counter namespace setting "zone" requires "windows"'],
    ['configure a/b', 2, 'a counter namespace must be a valid topic name'],
    ['top web nowhere', 3, 'counter nowhere does not exist'],
    ['quantile web home --add many', 2, 'numbers between -1e15 and 1e15'],
    ['uniq web nowhere', 3, 'counter nowhere does not exist'],
    ['get web nowhere', 3, 'counter nowhere does not exist in namespace web'],
    ['get web ..', 2, 'a counter name must have'],
    ['add a/b home', 2, 'a counter namespace must be a valid topic name'],
    ['add web home --by many', 2, 'expected a signed 64-bit integer'],
    ['watch web nowhere', 3, 'counter nowhere does not exist'],
  ])('refuses %s with what to do', async (words, exitCode, message) => {
    const said = await say(words)
    expect(said.notes.join('\n')).toContain(message)
    expect(said.exitCode).toBe(exitCode)
  })

  it('says which counter could not be added to', async () => {
    await say('add full a --by 9223372036854775807')
    const said = await say('add full b a')
    expect([said.exitCode, said.lines]).toEqual([1, ['b 1']])
    expect(said.notes).toEqual([
      'error: failed to increment counter a: the counter would overflow a signed 64-bit integer',
    ])
  })
})

it('counter merge brings in what another cluster has counted, as often as it is asked to', async () => {
  const other = await MemoryBroker.hosting(counters.another())
  const there = (words: string) => sayTo(other.port, `counter ${words} --http ${other.httpUrl}`)
  const [here, elsewhere] = [broker.httpUrl, other.httpUrl]
  await say('add shared home --by 5')
  await there('add shared home about --by 2')
  const merged = ['about 2', 'home 7']
  for (let time = 0; time < 2; time++)
    expect((await say(`merge shared --from ${elsewhere} --origin there`)).lines).toEqual(merged)
  expect((await there(`merge shared home --from ${here} --origin here`)).lines).toEqual(['home 7'])
  expect((await say(`merge shared home --from ${elsewhere} --origin there`)).lines).toEqual(['home 7'])
  expect((await say(`merge nothing --from ${elsewhere} --origin there`)).notes).toEqual(['no counters'])
  const own = await say(`merge shared --from ${here} --origin there`)
  expect([own.exitCode, own.lines]).toEqual([2, []])
  expect(own.notes.join()).toContain('--from points to this same cluster')
  await other.stop()
})

it('counter merge goes on behind a counter that cannot be merged, and takes no part in the name of a third cluster', async () => {
  const own = { epoch: 1, up: '3', down: '0' }
  const parts: Readonly<Record<string, object>> = {
    huge: { ...own, up: '9'.repeat(30) },
    odd: { up: 3 },
    home: { ...own, origin: 'berlin' },
  }
  const other = createServer(({ url = '' }, response) => {
    const name = /hostile\/(\w+)\/parts$/.exec(url)?.[1]
    const counters = ['gone', ...Object.keys(parts)].map((one) => ({ name: one }))
    const body = name === undefined ? { counters, next: null } : { own: parts[name] }
    response.writeHead(name === 'gone' ? 404 : 200, { 'content-type': 'application/json' })
    response.end(JSON.stringify(body))
  })
  await once(other.listen(0, '127.0.0.1'), 'listening')
  const { port } = other.address() as AddressInfo
  const said = await say(`merge hostile --from 127.0.0.1:${port} --origin there`)
  expect([said.exitCode, said.lines]).toEqual([1, ['home 3']])
  expect(said.notes).toEqual([
    'failed to merge counter huge: the counter would overflow a signed 64-bit integer',
    expect.stringContaining(
      'failed to merge counter odd: up must be a string that contains a non-negative integer',
    ),
    'error: failed to merge 2 of 3 counters',
  ])
  const shown = await fetch(`${broker.httpUrl}/v1/counters/hostile/home/parts`)
  expect(await shown.json()).toMatchObject({ imported: { there: own } })
  other.close()
})

it('counter watch shows a counter whenever it has changed, until it is interrupted', async () => {
  const environment = new ManualEnvironment()
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const around = { environment, systems: [counters.another()] }
  const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
  const http = other.httpUrl.replace('http://', '')
  const ask = (words: string) => inTime(sayTo(other.port, `counter ${words} --http ${http}`))
  await ask('add web home')
  const io = new FakeIo(environment)
  const watching = run(['counter', 'watch', 'web', 'home', '--http', http], io)
  await until(() => io.outText.includes('home 1'), { environment })
  await ask('add web home')
  await until(() => io.outText.includes('home 2'), { environment })
  io.interrupt()
  expect(await inTime(watching)).toBe(0)
  expect(io.outText).toMatch(/^2023-11-14T\S+ {2}home 1\n2023-11-14T\S+ {2}home 2\n$/)
  const cut = run(['counter', 'watch', 'web', 'home', '--http', http], io)
  await until(() => io.outText.split('\n').length > 3, { environment })
  await ask('delete web home')
  expect(await inTime(cut)).toBe(3)
  await inTime(other.stop())
})
