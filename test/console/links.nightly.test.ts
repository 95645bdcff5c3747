import { afterAll, beforeAll, expect, test } from 'vitest'
import { createClient } from '../../sdk/javascript/src/client.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { batchOf, createTopics, produce } from '../support/clients/kafka-request-helpers.ts'
import { LinkedCluster } from '../support/fixtures/linked-cluster.ts'

const open = useBrowser()
let source: MemoryBroker
let broker: MemoryBroker
beforeAll(async () => {
  source = await MemoryBroker.start()
  broker = await MemoryBroker.withServices()
  const wire = await source.connect()
  await createTopics(wire, ['orders', 'payments'], {}, { partitions: 2 })
  await produce(wire, 'orders', batchOf(['a', 'b']))
})
afterAll(() => Promise.all([source.stop(), broker.stop()]))

async function addLink(name: string, topic: string): Promise<void> {
  const body = { bootstrap: [`127.0.0.1:${source.port}`], topics: [topic] }
  await createClient(broker.httpUrl).PUT('/v1/links/{name}', { params: { path: { name } }, body })
}

test('pauses, promotes, fails over and removes links, and shows an unknown lag as unknown', async () => {
  await addLink('east', 'orders')
  await addLink('west', 'payments')
  const ui = await open(broker.httpUrl, 'links')
  await ui.see('mirroring', ui.row('east'))
  await ui.audit('links')
  await ui.click('east')
  await ui.see('mirroring', ui.row('orders'))
  expect(await ui.act('Pause')).toBe('millrace link pause east')
  await ui.see('paused', ui.row('orders'))
  await ui.act('Resume')
  await ui.see('mirroring', ui.row('orders'))
  await ui.act('Promote', { 'Type east to confirm': 'east' })
  await ui.see('No mirror topics')
  await ui.act('Remove', { 'Type east to confirm': 'east' })

  // The first tab keeps polling while its broker shuts down.
  ui.allowFailures('network', 503)
  await source.stop()
  await broker.restart()
  const restarted = await open(broker.httpUrl, 'links/west')
  await restarted.see('unavailable', restarted.row('payments'))
  await restarted.see('Unknown', restarted.row('payments'))
  await restarted.row('payments').getByRole('button').click()
  await restarted.audit('link')
  await restarted.act('Fail over', { 'Type west to confirm': 'west' })
  await restarted.see('No mirror topics')
})

test('shows on every page that the cluster is fenced', async () => {
  await createClient(broker.httpUrl).PUT('/v1/cluster/fence', { body: { reason: `drill ${MARKUP}` } })
  const ui = await open(broker.httpUrl, 'topics')
  await ui.see('This cluster is fenced')
  await ui.see(`drill ${MARKUP}`)
  await ui.audit('fenced')
})

test('grants the write rules of a link after a failover', async () => {
  const settings = {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  }
  const [a, b] = await Promise.all([LinkedCluster.start({ settings }), LinkedCluster.start({ settings })])
  await a.create('orders')
  const rule = {
    principal: 'User:ann',
    permission: 'allow',
    operation: 'write',
    type: 'topic',
    name: 'orders',
  }
  await a.api.call('POST', '/v1/access/rules', { rules: [{ ...rule, pattern: 'literal' }] })
  await b.mirror(a, '--topics * --acls')
  const ui = await open(b.api.httpUrl, 'links/l')
  await ui.act('Fail over', { 'Type l to confirm': 'l' })
  expect(await ui.act('Grant writes')).toBe('millrace link promote l --grant-writes')
  expect((await b.api.call('GET', '/v1/access/rules')).body['rules']).toMatchObject([rule])
})
