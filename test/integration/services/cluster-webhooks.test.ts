import { expect, it } from 'vitest'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'

it('any broker can list, test and replay a webhook, whichever broker delivers it', async () => {
  const settings = { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' }
  const cluster = await MemoryCluster.start(settings, 3, [webhooks])
  const receiver = await WebhookReceiver.open()
  const request = async (member: Member, method: string, path: string, body?: object) => {
    const headers = { 'content-type': 'application/json' }
    const init = body === undefined ? {} : { headers, body: JSON.stringify(body) }
    const pending = fetch(`${member.broker.httpUrl}/v1/webhooks${path}`, { method, ...init })
    return (await cluster.done(pending.then((response) => response.json()))) as Record<string, unknown>
  }
  await cluster.createTopic('orders')
  const ids = ['a', 'b', 'c', 'd']
  const [first] = cluster.members
  for (const id of ids)
    await request(first!, 'PUT', `/${id}`, {
      url: `${receiver.url}/${id}`,
      topics: ['orders'],
      starts_at: 'earliest',
    })
  await cluster.produce('orders', 'one')
  for (const id of ids) await cluster.done(receiver.waitForRequests(`/${id}`, 1))
  let count = 1
  for (const member of cluster.members) {
    expect(await request(member, 'GET', '')).toMatchObject({
      webhooks: ids.map((id) => ({ id })),
      next: null,
    })
    for (const id of ids) {
      expect(await request(member, 'POST', `/${id}/test`, {})).toMatchObject({ state: 'delivered' })
      // The receiver gets a record slightly before the broker records the delivery.
      let offsets: unknown = 0
      while (offsets === 0)
        ({ offsets } = await request(member, 'POST', `/${id}/replay`, { since: '2020-01-01T00:00:00Z' }))
      expect(offsets).toBe(1)
      let attempts: unknown[] = []
      while (attempts.length <= count) {
        const page = await request(member, 'GET', `/${id}/attempts`)
        // The first delivery creates the history topic, which is unavailable until it has a leader.
        if (page['type'] !== 'urn:millrace:problem:not-ready') attempts = page['attempts'] as unknown[]
      }
      expect(new Set(attempts.map((attempt) => (attempt as { message: string }).message)).size).toBe(1)
    }
    count++
  }
  await cluster.stop()
  await receiver.close()
})
