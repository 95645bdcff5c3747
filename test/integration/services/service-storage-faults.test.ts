import { afterEach, expect, test, vi } from 'vitest'
import { SOURCE_CONFIG_NAMES } from '../../../src/broker/options/service-topic-configs.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { InputClient } from '../../../src/state-machine/service/input/input-client.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics, offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let cluster: MemoryCluster
afterEach(() => {
  vi.restoreAllMocks()
  return cluster.stop()
})

async function replaceConfigs(client: WireClient, topic: string, configs: { name: string; value: string }[]) {
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  const { responses } = await cluster.done(client.call('AlterConfigs', 1, { resources, validateOnly: false }))
  expect(responses[0]!.errorCode).toBe(0)
}

test.each(SOURCE_CONFIG_NAMES)(
  'after a restart, retention does not need the service of a removed %s',
  async (name) => {
    cluster = await MemoryCluster.start({ 'log.retention.check.interval.ms': '200' }, 1, [
      delayedService,
      counterService,
    ])
    const { broker, client } = cluster.members[0]!
    // As a value, `true` is both a boolean and the name of a topic that no service has read.
    const topics = ['true', 'former']
    await cluster.done(createTopics(client, topics))
    await replaceConfigs(client, 'former', [{ name, value: 'true' }])
    await replaceConfigs(client, 'former', [])
    for (const topic of topics) await cluster.produce(topic, 'v')
    await cluster.pass(1000)
    for (const query of ['isDrained', 'storedLimits', 'neededFrom'] as const)
      vi.spyOn(InputClient.prototype, query).mockResolvedValue(null)
    await cluster.done(broker.restart())
    const restarted = await broker.connect()
    for (const topic of topics)
      await replaceConfigs(restarted, topic, [{ name: 'retention.bytes', value: '0' }])
    await cluster.pass(500)
    for (const topic of topics) expect((await cluster.done(offsetAt(restarted, topic, -2))).offset).toBe(1)
  },
)

test.each([1, 2])('a take of %i jobs skips a corrupt payload, which uses no attempt', async (count) => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 1, [jobService])
  const { broker } = cluster.members[0]!
  async function call(method: string, path: string, body?: object): Promise<unknown> {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    return (await cluster.done(fetch(`${broker.httpUrl}/v1/queues/q${path}`, init))).json()
  }
  await call('PUT', '', { retry: { attempts: 1, stalls: 0 } })
  for (const payload of ['damaged', 'intact']) await call('POST', '/jobs', { payload })
  // A restart empties the caches.
  await cluster.done(broker.restart())
  await call('GET', '')
  const disk = broker.fileSystem
  const folder = (await disk.list('/data')).find((name) => name.includes('jobs'))
  const path = `/data/${folder}/00000000000000000000.log`
  const position = disk.peek(path).indexOf('damaged')
  disk.poke(path, position, Buffer.from('D'))
  const take = () => call('POST', '/take', { max_jobs: count, wait_ms: 0, lease_ms: 600_000 })
  expect(await take()).toMatchObject({ jobs: [{ payload: 'intact', attempt: 1 }] })
  expect(await call('GET', '/jobs?state=delayed')).toMatchObject({ jobs: [{ attempt: 0 }] })
  const metrics = await cluster.done(fetch(`${broker.httpUrl}/metrics`).then((response) => response.text()))
  expect(metrics).toContain('millrace_partitions_corrupt 1')
  disk.poke(path, position, Buffer.from('d'))
  for (let second = 0; second < 30; second++) {
    cluster.environment.advance(1000)
    await cluster.pass(20)
  }
  expect(await take()).toMatchObject({ jobs: [{ payload: 'damaged', attempt: 1 }] })
})
