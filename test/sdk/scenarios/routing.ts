import { readFileSync } from 'node:fs'
import { expect } from 'vitest'
import type { RoutingMap } from '../../../sdk/javascript/src/generated/paths.ts'
import type { Client, Fields } from '../driver.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { DEAD_URLS, eventually, type Fixture, HOUR_MS, PATIENT_MS, type Scenarios } from './scenario.ts'

const MAP_REQUEST = /^GET \/v1\/routing $/
const PROBE = /^GET \/v1\/routing\/instance $/
const CALL = /^\w+ \/v1\/(?!routing)/
const ROUTED_CALL = /^\w+ \/v1\/(limit-checks|counters|locks|queues)/
const ROUNDS_MAX = 2_000
/** Consecutive digits have consecutive hashes, so these keys are in four partitions. */
const KEYS = ['0', '1', '2', '3']

interface ClusterOptions {
  /** How the default rate limit domain is partitioned. */
  readonly unit?: 'domain' | 'key'
  /** The certificate with which `entry` serves HTTPS. */
  readonly pem?: Buffer
  readonly options?: Fields
}

/**
 * Puts a proxy in front of each broker of the cluster, and connects a client to a further proxy, `entry`. Like a
 * load balancer, `entry` receives all requests that the client does not route.
 */
async function connectToCluster(fixture: Fixture, { unit = 'domain', pem, options }: ClusterOptions = {}) {
  const { name, sharedCluster, connect, defer } = fixture
  const { urls, send } = await sharedCluster.restore()
  const openProxy = async (url: string, certificate?: Buffer) => {
    const proxy = await FaultProxy.open(url, certificate)
    defer(() => proxy.close())
    return proxy
  }
  const entry = await openProxy(urls[0]!, pem)
  const client = await connect({ urls: [entry.url], token: 'secret', ...options })
  await eventually(() => client.call('limits.partition_by', { unit }))
  await eventually(() => send(`PUT /v1/limits/${name}`, { limit: 1e6, window: `${HOUR_MS}ms` }))
  defer(() => send(`DELETE /v1/limits/${name}`))
  await eventually(() => send(`PUT /v1/queues/${name}`, {}))
  await eventually(() =>
    send(
      `POST /v1/counters/${name}`,
      KEYS.map((key) => ({ name: key, by: 0 })),
    ),
  )
  await eventually(() => send(`PUT /v1/locks/${name}`, { owner: 'setup', ttl_ms: 1_000 }))
  const map = await eventually(async () => {
    const found = await send<RoutingMap>('GET /v1/routing')
    expect(found.brokers.map(({ url }) => url).sort()).toEqual(urls.toSorted())
    expect(Object.values(found.services).flat()).not.toContain(null)
    return found
  })
  /** Makes `entry` return a map with other URLs, in the order of the broker IDs. */
  const advertise = (advertised: readonly string[], services = map.services) => {
    const brokers = map.brokers.map((broker) => ({ ...broker, url: advertised[broker.id - 1] }))
    entry.failAlways(MAP_REQUEST, { status: 200, body: JSON.stringify({ brokers, services }) })
  }
  const leaders = await Promise.all(urls.map((url) => openProxy(url)))
  return { client, entry, leaders, map, urls, openProxy, advertise, useServices: userOf(client, name) }
}

/** Returns a function that calls each routed service, and checks that every increment counts once. */
function userOf(client: Client, name: string): () => Promise<void> {
  let roundCount = 0
  return async () => {
    const value = String(++roundCount)
    const useKey = async (key: string) => {
      expect(await client.call('limits.check', { name, key })).toMatchObject({ allowed: true })
      expect(await client.call('counters.increment', { namespace: name, name: key, by: '1' })).toBe(value)
      expect(await client.call('counters.get', { namespace: name, name: key })).toBe(value)
      expect(await client.call('locks.try', { name: `${name}-${key}` })).toBe(true)
    }
    await Promise.all([...KEYS.map(useKey), client.enqueue(name)])
  }
}

/** Repeats calls until a round of them bypasses `entry`. */
async function untilRouted({ entry, useServices }: Awaited<ReturnType<typeof connectToCluster>>) {
  await repeatUntil(async () => {
    const callCount = entry.count(CALL)
    await useServices()
    return entry.count(CALL) === callCount
  })
}

/** Unlike `eventually`, fails as soon as a call fails. */
async function repeatUntil(round: () => Promise<boolean>): Promise<void> {
  for (let count = 1; !(await round()); count++) expect(count).toBeLessThan(ROUNDS_MAX)
}

const urlsOf = (proxies: readonly FaultProxy[]) => proxies.map(({ url }) => url)
const countOf = (proxies: readonly FaultProxy[], pattern: RegExp) =>
  proxies.reduce((sum, proxy) => sum + proxy.count(pattern), 0)

/** Returns the forwarded requests since the last call. */
const takeForwarded = (proxies: readonly FaultProxy[]) =>
  proxies.flatMap(({ requests }) => requests.splice(0)).filter(({ wasForwarded }) => wasForwarded)

/**
 * Repeats calls until a round of them bypasses `entry`, and no broker forwards any. A broker forwards its first
 * check in a domain, to learn the limits.
 */
async function untilDirect(setup: Awaited<ReturnType<typeof connectToCluster>>) {
  await repeatUntil(() => untilRouted(setup).then(() => takeForwarded(setup.leaders).length === 0))
}

export const ROUTING_SCENARIOS: Scenarios = {
  async 'replaces a stale map, and then sends batches that no broker forwards'(fixture) {
    const { name } = fixture
    const setup = await connectToCluster(fixture, {
      unit: 'key',
      options: { request_timeout_ms: PATIENT_MS },
    })
    const { client, entry, leaders, map, advertise } = setup
    const rotated = Object.entries(map.services).map(([service, ids]) => [
      service,
      ids.map((id) => (id! % leaders.length) + 1),
    ])
    advertise(urlsOf(leaders), Object.fromEntries(rotated))
    await untilRouted(setup)
    expect(takeForwarded(leaders)).not.toEqual([])

    advertise(urlsOf(leaders))
    await untilDirect(setup)
    const entryCallCount = entry.count(ROUTED_CALL)
    const keys = Array.from({ length: 100 }, (_, index) => `burst-${index}`)
    /** The leaders wait for a later call through `entry`, so most of these calls find a request in flight. */
    const burst = (call: (key: string, index: number) => Promise<unknown>) => {
      const results = Promise.all(keys.map(call))
      const laterCall = client.call('limits.get', { name })
      for (const leader of leaders) leader.holdUntil(laterCall)
      return results
    }
    const increment = (key: string, by: number) =>
      client.call('counters.increment', { namespace: name, name: key, by: String(by) })
    expect(await burst(increment)).toEqual(keys.map((_, index) => String(index)))
    expect(await burst((key) => client.call('limits.check', { name, key }))).toMatchObject(
      keys.map(() => ({ allowed: true })),
    )
    for (const path of [/counters/, /limit-checks/]) expect(countOf(leaders, path)).toBeLessThan(keys.length)

    await client.finish(await client.start('jobs.work', { queue: name }).next('started'))
    await eventually(() =>
      expect(leaders.flatMap(({ requests }) => requests)).toContainEqual(
        expect.objectContaining({ text: expect.stringContaining('/reports'), wasForwarded: false }),
      ),
    )
    expect(takeForwarded(leaders)).toEqual([])
    expect(entry.count(ROUTED_CALL)).toBe(entryCallCount)
  },

  async 'falls back to its URL if a leader fails, and applies a change once'(fixture) {
    const { name } = fixture
    const setup = await connectToCluster(fixture)
    const { client, entry, leaders, advertise } = setup
    advertise(urlsOf(leaders))
    await untilDirect(setup)
    for (const leader of leaders) {
      leader.failOnce(/limit-checks/, 'hang')
      leader.failOnce(/^POST \/v1\/counters/, 'drop-response')
    }
    const [check, value] = await Promise.all([
      client.call('limits.check', { name, key: 'ann' }),
      client.call('counters.increment', { namespace: name, name: 'lost', by: '1' }),
    ])
    expect([check['allowed'], value]).toEqual([true, '1'])
    const attempts = [...leaders, entry]
      .flatMap(({ requests }) => requests.filter(({ text }) => text.includes('"lost"')))
      .map(({ text, idempotencyKey }) => ({ text, idempotencyKey }))
    expect(attempts).toEqual([attempts[0], attempts[0]])
  },

  async "falls back to its URL if a leader's address passes to another program"(fixture) {
    const setup = await connectToCluster(fixture)
    const { leaders, advertise, useServices } = setup
    advertise(urlsOf(leaders))
    await untilRouted(setup)
    leaders[0]!.fault = { status: 404, body: 'another program' }
    leaders[1]!.fault = { status: 401, body: '{"type":"urn:millrace:problem:unauthenticated"}' }
    leaders[2]!.close()
    await useServices()
  },

  async 'sends no call or credential to an address that is not the advertised broker'(fixture) {
    const { entry, openProxy, advertise, useServices } = await connectToCluster(fixture)
    const otherCluster = await openProxy(fixture.broker.url)
    const blackHole = await openProxy(DEAD_URLS[0])
    blackHole.fault = 'hang'
    advertise([DEAD_URLS[0], otherCluster.url, blackHole.url])
    entry.failOnce(MAP_REQUEST, { status: 403 })
    await repeatUntil(() => useServices().then(() => otherCluster.count(PROBE) * blackHole.count(PROBE) > 0))
    await useServices()
    for (const { text, authorization } of [...otherCluster.requests, ...blackHole.requests])
      expect({ text, authorization }).toEqual({ text: expect.stringMatching(PROBE) })
  },

  async "verifies a leader's certificate, and never goes from HTTPS to HTTP"(fixture) {
    const { file } = fixture.secureBroker
    const pem = readFileSync(file('server.pem'))
    const otherName = readFileSync(file('bob.pem'))
    const setup = await connectToCluster(fixture, { pem, options: { ca_file: file('ca.pem') } })
    const { leaders, urls, openProxy, advertise, useServices } = setup
    const impostor = await openProxy(urls[1]!, otherName)
    const trusted = await openProxy(urls[2]!, pem)
    advertise([leaders[0]!.url, impostor.url, trusted.url])
    await repeatUntil(() => useServices().then(() => trusted.count(CALL) > 0))
    await useServices()
    expect([...leaders[0]!.requests, ...impostor.requests]).toEqual([])
  },

  async "uses no loopback URL if the broker's proxy is on another machine"(fixture) {
    const { entry, leaders, advertise } = await connectToCluster(fixture)
    advertise(urlsOf(leaders))
    // This address is not a loopback address, but leads to this machine.
    const client = await fixture.connect({ urls: [entry.url.replace('127.0.0.1', '0.0.0.0')] })
    const mapCount = entry.count(MAP_REQUEST)
    const get = (name: string) => client.call('counters.get', { namespace: fixture.name, name })
    await repeatUntil(() => Promise.all(KEYS.map(get)).then(() => entry.count(MAP_REQUEST) > mapCount + 1))
    expect(countOf(leaders, CALL)).toBe(0)
  },

  async 'uses the URLs that the brokers advertise, unless routing is off'(fixture) {
    const setup = await connectToCluster(fixture)
    await untilRouted(setup)
    const proxy = await setup.openProxy(setup.urls[0]!)
    const client = await fixture.connect({ urls: [proxy.url], routing: false })
    for (const key of KEYS) await client.call('counters.get', { namespace: fixture.name, name: key })
    expect(proxy.requests.some(({ wasForwarded }) => wasForwarded)).toBe(true)
    expect(proxy.requests).toHaveLength(KEYS.length)
  },

  async 'requests no map from a single broker'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    await client.call('counters.increment', { namespace: name, name, by: '1' })
    await client.call('locks.try', { name })
    expect(proxy.count(CALL)).toBe(proxy.requests.length)
  },
}
