import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import { PartitionLeaderRpc } from '../../../src/broker/cluster/partition-leader-rpc.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
import { delayedManifest } from '../../../src/extensions/delayed/manifest.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { lockManifest } from '../../../src/extensions/locks/manifest.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { HEALTH_CONFIG } from '../../../src/model/broker/health-report.ts'
import type {
  BuiltInService,
  HostingManifest,
  TypedService,
} from '../../../src/state-machine/service/define-service.ts'
import { lazyService } from '../../../src/state-machine/service/define-service.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { DelayTopicFixture } from '../../support/fixtures/delay-topic-fixture.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

const BROKER_RESOURCE = 4

/** Runs `millrace start`, and returns the text of each bundle file that the process has loaded. */
async function loadedFiles(settings: Record<string, string>): Promise<string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const broker = await startBroker({ settings, environment: { NODE_V8_COVERAGE: directory } })
  await broker.stop()
  const reports = readdirSync(directory).map((name) => readFileSync(join(directory, name), 'utf8'))
  const urls = reports.join().match(/file:[^"]+\/bundle\/[^"]+/g)!
  return [...new Set(urls)].map((url) => readFileSync(new URL(url), 'utf8'))
}

const loadedCode = async (settings: Record<string, string>) => (await loadedFiles(settings)).join()

it('a broker starts from few files, because each one delays the start', async () => {
  expect((await loadedFiles({ 'peer.listener': '127.0.0.1:0' })).length).toBeLessThan(140)
})

it('an idle broker loads no service code, and no command other than start', async () => {
  const machines = ['Limiter', 'Counter', 'Lock', 'Delayed', 'Scheduler', 'Job', 'Webhook'].map(
    (name) => `${name}Machine`,
  )
  const names = [
    ...machines,
    'addStartCommand',
    'addTopicCommands',
    'TargetUpdater',
    'GroupMemberMetadataValue',
  ]
  const namesIn = (code: string) => names.filter((name) => code.includes(name))
  expect(namesIn(await loadedCode({ 'peer.listener': '127.0.0.1:0' }))).toEqual(['addStartCommand'])
  expect(namesIn(await loadedCode({ 'resp.listener': '127.0.0.1:0' }))).toEqual([
    ...machines,
    'addStartCommand',
  ])
})

it('a broker without links or an archive loads no code that runs them or a standby, even with its HTTP routes', async () => {
  const classes = [
    'Mirrors',
    'LinkController',
    'LinkSync',
    'LinkedServices',
    'Repository',
    'Restore',
    'Archive',
    'ArchiveAdmin',
    'ArchiveStore',
    'FolderIndex',
    'EncryptedStore',
    'Erasures',
  ]
  const classesIn = (code: string) =>
    classes.filter((name) => new RegExp(`\\b${name}\\d*\\s*=\\s*class\\b`).test(code))
  const bundle = builtFile('bundle')
  const files = readdirSync(bundle).filter((name) => name.endsWith('.js'))
  expect(classesIn(files.map((name) => readFileSync(join(bundle, name), 'utf8')).join())).toEqual(classes)
  const code = await loadedCode({ 'peer.listener': '127.0.0.1:0', 'http.listener': '127.0.0.1:0' })
  expect(code).toContain('function linkRoutes')
  expect(code).toContain('function archiveRoutes')
  expect(classesIn(code)).toEqual([])
})

it('a service fails to load if its metrics are missing from the manifest', async () => {
  const service = lazyService({ name: 'locks', partitionCount: 4, memorySplit: {} }, async () => lockService)
  await expect(service.load()).rejects.toThrow('service locks sets metrics only in defineService')
})

/** Returns a lazy copy of a service, which finishes loading when the test calls `finishLoad`. */
function slowService(manifest: HostingManifest, loaded: BuiltInService) {
  let finishLoad = () => {}
  const loading = new Promise<BuiltInService>((resolve) => {
    finishLoad = () => resolve(loaded)
  })
  const load = vi.fn(() => loading)
  return { service: lazyService(manifest, load), load, finishLoad }
}

it('the default HTTP listener serves metrics without loading a service, and loads it for its routes', async () => {
  const { service, load, finishLoad } = slowService(lockManifest, lockService)
  const listeners = { listeners: 'PLAINTEXT://127.0.0.1:0', 'http.listener': '127.0.0.1:0' }
  const broker = await Broker.start({
    options: BrokerOptions.from({ 'log.dirs': '/data', ...listeners }),
    environment: systemEnvironment,
    logger: silentLogger,
    fileSystem: new MemoryFileSystem(),
    isHttpListenerOptional: true,
    services: [service],
  })
  onTestFinished(() => broker.close())
  const get = (path: string) => fetch(`http://127.0.0.1:${broker.http!.port}${path}`)
  expect(await (await get('/metrics')).text()).toContain(lockManifest.metrics[0]!.name)
  expect(load).not.toHaveBeenCalled()
  finishLoad()
  expect(await (await get('/openapi.json')).text()).toContain('/v1/locks')
  expect((await get('/v1/locks/job')).status).toBe(200)
})

it('a command that the broker sends to a service before its code has loaded does not stop the broker', async () => {
  const { service, finishLoad } = slowService(lockManifest, lockService)
  const broker = await Broker.start({
    options: BrokerOptions.from({ 'log.dirs': '/data', listeners: 'PLAINTEXT://127.0.0.1:0' }),
    environment: systemEnvironment,
    logger: silentLogger,
    fileSystem: new MemoryFileSystem(),
    services: [service],
  })
  onTestFinished(() => broker.close())
  onTestFinished(finishLoad)
  const { port } = service as TypedService<unknown, unknown, unknown, unknown>
  // The first command creates the service's topic.
  for (let count = 0; count < 2; count++)
    expect(await port.submit('job', { kind: 'never applied' })).toHaveProperty('rejected')
})

it('a source topic loads its service, and retention keeps the records in the meantime', async () => {
  const { service, load, finishLoad } = slowService(delayedManifest, delayedService)
  const settings = { 'http.listener': 'none', 'log.retention.check.interval.ms': '1000' }
  const fixture = await DelayTopicFixture.start(settings, service)
  onTestFinished(() => fixture.stop())
  await fixture.done(createTopics(fixture.client, ['due']))
  expect(load).not.toHaveBeenCalled()
  await fixture.done(
    createTopics(fixture.client, ['later'], { 'delayed.target': 'due', 'retention.ms': '1000' }),
  )
  await fixture.write('later', [
    { value: Buffer.from('a'), headers: { 'deliver-at': String(fixture.nowMs) } },
  ])
  for (let step = 0; step < 60; step++) await fixture.pass(1000)
  expect(await fixture.valuesOf('later')).toEqual(['a'])
  finishLoad()
  for (let step = 0; step < 3; step++) await fixture.pass(1000)
  expect(await fixture.valuesOf('due')).toEqual(['a'])
})

it('a broker loads a service whose topic another broker has created, and forwarded commands wait for it', async () => {
  const { service, load, finishLoad } = slowService(lockManifest, lockService)
  load.mockResolvedValueOnce(lockService)
  const cluster = await MemoryCluster.start({}, 2, [service])
  onTestFinished(() => cluster.stop())
  const { broker } = await cluster.join({ 'http.listener': '127.0.0.1:0' })
  const body = JSON.stringify({ owner: 'ann', ttl_ms: 600_000 })
  const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body }
  const forwarded = vi.spyOn(PartitionLeaderRpc.prototype, 'requestMachine')
  onTestFinished(() => forwarded.mockRestore())
  const requests = [...'abcdefgh'].map((name) => fetch(`${broker.httpUrl}/v1/locks/${name}`, init))
  await cluster.until(
    () => load.mock.calls.length === 3 && forwarded.mock.results.some(({ value }) => value !== null),
  )
  await cluster.pass(6000)
  finishLoad()
  for (const { status } of await cluster.done(Promise.all(requests))) expect(status).toBe(200)

  // A broker that starts later loads the service before it accepts clients.
  await cluster.join()
  expect(load).toHaveBeenCalledTimes(4)
})

it('a service whose code fails to load is a health problem, and its source records cannot be deleted', async () => {
  const service = lazyService(delayedManifest, () => Promise.reject(new Error('EMFILE')))
  const fixture = await DelayTopicFixture.start({ 'http.listener': 'none' }, service)
  onTestFinished(() => fixture.stop())
  await fixture.done(createTopics(fixture.client, ['due']))
  await fixture.done(createTopics(fixture.client, ['later'], { 'delayed.target': 'due' }))
  await fixture.write('later', [{ value: Buffer.from('a'), headers: { 'deliver-after': '1s' } }])
  await fixture.pass(1000)
  const topics = [{ name: 'later', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await fixture.done(fixture.client.call('DeleteRecords', 2, { topics, timeoutMs: 1000 }))
  expect(await fixture.valuesOf('later')).toEqual(['a'])

  const resourceName = String(fixture.broker.broker.nodeId)
  const { results } = await fixture.done(
    fixture.client.call('DescribeConfigs', 4, {
      resources: [{ resourceType: BROKER_RESOURCE, resourceName, configurationKeys: [HEALTH_CONFIG] }],
      includeSynonyms: false,
      includeDocumentation: false,
    }),
  )
  expect(JSON.parse(results[0]!.configs[0]!.value!).problems).toMatchObject([{ kind: 'service-load-failed' }])
})
