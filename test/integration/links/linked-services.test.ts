import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Millrace } from '../../../sdk/javascript/src/node-client.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { SlowLink } from '../../support/brokers/slow-link.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const eventually = <Value>(read: () => Promise<Value>) => expect.poll(read, { timeout: 20_000, interval: 30 })

/** A broker that other clusters reach through a proxy. */
class Region {
  broker!: MemoryBroker
  proxy!: SlowLink

  static async start(settings: Readonly<Record<string, string>> = {}): Promise<Region> {
    const region = new Region()
    region.proxy = await SlowLink.open(0, 10)
    await region.boot(settings)
    onTestFinished(() => {
      region.proxy.close()
      return region.broker.stop()
    })
    return region
  }

  async boot(settings: Readonly<Record<string, string>>, fileSystem?: MemoryFileSystem): Promise<void> {
    const services = BUILT_IN_SERVICES.map((service) => service.clone())
    const dependencies = { services, ...(fileSystem && { fileSystem }) }
    this.broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0', ...settings }, dependencies)
    this.proxy.targetPort = this.broker.broker.http!.port
  }

  get url(): string {
    return `http://127.0.0.1:${this.proxy.port}`
  }

  async http(method: string, path: string, body?: unknown, headers = {}) {
    const content = body !== undefined && {
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    }
    const response = await fetch(`${this.broker.httpUrl}/v1/${path}`, { method, ...content })
    return { ...JSON.parse(await response.text()), status: response.status }
  }

  link(source: Region, services: object, name = 'other') {
    const definition = {
      bootstrap: [`127.0.0.1:${source.broker.port}`],
      services: { urls: [source.url], ...services },
    }
    return this.http('PUT', `links/${name}`, definition)
  }

  add = (by: number, name = 'home') => this.http('POST', 'counters/web', { name, by })
  value = async () => (await this.http('GET', 'counters/web/home')).value
  values = () =>
    Promise.all(
      ['home', 'unshared', 'new'].map(async (name) => (await this.http('GET', `counters/web/${name}`)).value),
    )
  status = async () => (await this.http('GET', 'links/other')).services_status[0]
  check = (body: object, headers = {}) => this.http('POST', 'limit-checks?domain=global', body, headers)
}

const WEB = { counters: ['web'] }
const GLOBAL = { limits: ['global'] }

describe('counters', { timeout: 60_000 }, () => {
  it('converge between clusters with different partition counts, also after a network partition', async () => {
    const [a, b] = await Promise.all([Region.start(), Region.start({ 'service.partitions': 'counters:7' })])
    const many = Array.from({ length: 1_000 }, (_, index) => ({ name: `${index}`.padEnd(200, '.') }))
    await a.http('POST', 'counters/web', many)
    await a.add(5)
    await a.http('POST', 'counters/private', { name: 'home' })
    for (const link of [await a.link(b, WEB), await b.link(a, WEB), await b.link(a, WEB, 'again')])
      expect(link.status, link.detail).toBe(200)
    await eventually(() => b.http('GET', 'counters')).toMatchObject({
      namespaces: [{ name: 'web', counters: 1_001 }],
    })
    for (const { proxy } of [a, b]) proxy.cut()
    await Promise.all([a.add(-2), b.add(10)])
    await a.http(
      'POST',
      'counters/web/home/uniques',
      Array.from({ length: 1_000 }, (_, index) => `${index}`),
    )
    await b.http('POST', 'counters/web/home/uniques', ['1', 'b'])
    await eventually(b.status).toMatchObject({ error: expect.stringContaining('cannot reach') })
    const labels = { link: 'other', service: 'counters', name: 'web' }
    expect((await Scrape.of(b.broker.httpUrl)).value('millrace_link_service_up', labels)).toBe(0)
    for (const { proxy } of [a, b]) proxy.heal()
    for (const region of [a, b]) {
      await eventually(region.value).toBe('13')
      await eventually(() => region.http('GET', 'counters/web/home/uniques')).toMatchObject({
        uniques: 1_001,
      })
    }
    await eventually(b.status).toEqual({
      service: 'counters',
      name: 'web',
      sync_age_seconds: expect.any(Number),
      error: null,
    })
    const { lines } = await runCli(b.broker.port, `link describe other --http ${b.broker.httpUrl}`)
    expect(lines).toContainEqual(expect.stringMatching(/^counters web: synced \d+\.\ds ago$/))
  })

  it('converge after a restore, which gets back the increments that it lost', async () => {
    const [a, b] = await Promise.all([Region.start(), Region.start()])
    await Promise.all([a.link(b, WEB), b.link(a, WEB), a.add(80), b.add(1)])
    for (const region of [a, b]) await eventually(region.value).toBe('81')
    for (const { proxy } of [a, b]) proxy.cut()
    await a.add(3, 'unshared')
    const backups = new MemoryBackups()
    await backups.takeFrom(a.broker)
    await Promise.all([a.add(20), a.add(20, 'unshared'), a.add(20, 'new')])
    for (const { proxy } of [a, b]) proxy.heal()
    await eventually(b.values).toEqual(['101', '23', '20'])
    for (const { proxy } of [a, b]) proxy.cut()
    await a.broker.stop()
    await a.boot({}, await backups.restore())
    await Promise.all([a.add(5), a.add(5, 'unshared'), a.add(5, 'new'), b.add(1)])
    for (const { proxy } of [a, b]) proxy.heal()
    for (const region of [a, b]) await eventually(region.values).toEqual(['107', '28', '25'])
  })

  it('converge after the broker that pulls and serves them stops', async () => {
    const peers = { 'peer.listener': '127.0.0.1:0' }
    const [first, other] = await Promise.all([Region.start(peers), Region.start()])
    const joining = { ...peers, 'peer.join': `127.0.0.1:${first.broker.peerPort}` }
    const members = [first, await Region.start(joining), await Region.start(joining)]
    await first.link(other, WEB)
    await other.link(first, { ...WEB, urls: members.map(({ url }) => url) })
    await other.add(1)
    await eventually(first.value).toBe('1')
    const labels = { link: 'other', service: 'counters', name: 'web' }
    const scrapes = await Promise.all(members.map(({ broker }) => Scrape.of(broker.httpUrl)))
    const pullers = members.filter(
      (_, index) => scrapes[index]!.value('millrace_link_service_up', labels) !== undefined,
    )
    expect(pullers).toHaveLength(1)
    for (const member of members)
      await eventually(member.status).toMatchObject({ sync_age_seconds: expect.any(Number) })
    first.proxy.cut()
    await pullers[0]!.broker.stop()
    const survivor = members.find((member) => member !== pullers[0])!
    const retry = { 'idempotency-key': 'once' }
    await eventually(() =>
      survivor.http('POST', 'counters/web', { name: 'home', by: 10 }, retry),
    ).toMatchObject({ status: 200 })
    await other.add(100)
    for (const region of [survivor, other]) await eventually(region.value).toBe('111')
  })

  it('ignore the invalid responses of a hostile cluster, and unknown fields', async () => {
    const [local, source] = await Promise.all([Region.start(), Region.start()])
    const valid = {
      counters: [],
      cursor: [],
      hasMore: false,
      error: null,
      lineage: [source.broker.broker.clusterId],
    }
    let response = { status: 200, body: JSON.stringify(valid) }
    const server = createServer((_, out) =>
      out.writeHead(response.status, { location: source.url }).end(response.body),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    await local.link(source, { ...WEB, urls: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`] })
    const counter = (part: object, more = {}) => ({
      counters: [
        {
          name: 'home',
          parts: [['x', { epoch: 1, up: 1, down: 0, ...part }]],
          resetCount: 0,
          uniques: '',
          ...more,
        },
      ],
    })
    const cases = [
      [200, counter({}, { uniques: 'AA==' }), 'invalid counter'],
      [200, { ...counter({}), lineage: ['another'] }, 'is not cluster'],
      [200, { ...counter({}), padding: 'x'.repeat(5e6) }, 'invalid or oversized'],
      [307, { detail: '\u001b[2J' }, 'returned HTTP 307:  [2J'],
      [200, counter({ up: '1e30' }), 'invalid counter'],
      [200, counter({ up: '9'.repeat(30) }), 'cannot merge counter home: the counter would overflow'],
    ] as const
    for (const [status, body, error] of cases) {
      response = { status, body: JSON.stringify({ ...valid, ...body }) }
      await eventually(local.status).toMatchObject({ error: expect.stringContaining(error) })
      expect(await local.value()).toBeUndefined()
    }
    response = { status: 200, body: JSON.stringify({ ...valid, ...counter({ junk: 'x' }) }) }
    await eventually(local.value).toBe('1')
    const request = { cluster: local.broker.broker.clusterId, cursor: [] }
    expect(JSON.stringify(await local.http('POST', 'counter-namespaces/web/changes', request))).not.toContain(
      'junk',
    )
  })
})

describe('links with services', { timeout: 60_000 }, () => {
  it('are rejected for a wrong address, an invalid name, a second home and a loop', async () => {
    const [a, b] = await Promise.all([Region.start(), Region.start()])
    expect((await b.link(a, GLOBAL)).status).toBe(200)
    const cases = [
      [a, b, { ...WEB, urls: ['http://127.0.0.1:1'] }, 'cannot reach http://127.0.0.1:1: connection_refused'],
      [a, b, { ...WEB, urls: [a.url] }, `this is cluster ${a.broker.broker.clusterId}, not`],
      [a, b, { counters: ['..'] }, 'a counter namespace must'],
      [a, b, { limits: ['../x'] }, 'the domain must'],
      [a, b, GLOBAL, 'links must not form a loop'],
      [b, a, GLOBAL, 'link other already names its home cluster'],
    ] as const
    for (const [from, to, services, detail] of cases)
      expect(await from.link(to, services, 'bad')).toMatchObject({
        status: 409,
        detail: expect.stringContaining(detail),
      })
    expect((await a.http('GET', 'links')).links).toEqual([])
  })

  it('let an SDK check an eventual limit without contact to the home, and report the usage later', async () => {
    const [home, other] = await Promise.all([Region.start(), Region.start()])
    await home.http('PUT', 'limits/api?domain=global', { limit: 10, window: '1d', mode: 'eventual' })
    const source = `--from 127.0.0.1:${home.broker.port} --source-http ${home.url}`
    const added = await runCli(
      other.broker.port,
      `link create other ${source} --limits global --http ${other.broker.httpUrl}`,
    )
    expect(added.exitCode, added.notes.join()).toBe(0)
    await eventually(other.status).toMatchObject({ sync_age_seconds: expect.any(Number) })
    home.proxy.cut()
    const client = new Millrace({ url: other.broker.httpUrl })
    expect(await client.limits.check('api', 'ann', { domain: 'global', cost: 4 })).toMatchObject({
      remaining: 6,
    })
    home.proxy.heal()
    await eventually(() => home.check({ name: 'api', key: 'ann', cost: 0 })).toMatchObject({ remaining: 6 })
  })

  it('make the other cluster the home of a domain, until they are paused or removed', async () => {
    const [home, other] = await Promise.all([Region.start(), Region.start()])
    await home.http('PUT', 'limit-domains/global', { partition_by: 'key' })
    await home.http('PUT', 'limits/api?domain=global', { limit: 10, window: '1d', on_error: 'deny' })
    await other.http('PUT', 'limits/api?domain=global', { limit: 3, window: '1d' })
    await other.link(home, GLOBAL)
    const ann = { name: 'api', key: 'ann' }
    expect(await home.check(ann)).toMatchObject({ remaining: 9 })
    for (let count = 0; count < 2; count++)
      expect(await other.check(ann, { 'idempotency-key': 'k' })).toMatchObject({ limit: 10, remaining: 8 })
    expect(await other.check({ ...ann, cost: 2 }, { 'idempotency-key': 'k' })).toMatchObject({ status: 400 })
    expect(await other.check({ name: 'nothing' })).toMatchObject({ status: 404 })
    expect(await other.http('PUT', 'limits/api?domain=global', { limit: 5, window: '1d' })).toMatchObject({
      status: 409,
      detail: 'the home of domain global is the cluster of link other: read and change its limits there',
    })
    await eventually(other.status).toMatchObject({ sync_age_seconds: expect.any(Number), error: null })
    await other.http('POST', 'links/other/pause')
    expect(await other.check(ann)).toMatchObject({ status: 503 })
    await other.http('POST', 'links/other/resume')
    await other.broker.restart()
    expect(await other.check(ann)).toMatchObject({ remaining: 7 })
    await other.http('DELETE', 'links/other')
    expect(await other.check(ann)).toMatchObject({ limit: 3, remaining: 2 })
  })
})
