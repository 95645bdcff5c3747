import { expect, it } from 'vitest'
import type { WebhookState } from '../../../sdk/javascript/src/generated/paths.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'

async function start() {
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
  return { cluster, receiver, request }
}

it('any broker can list, test and replay a webhook, whichever broker delivers it', async () => {
  const { cluster, receiver, request } = await start()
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
      while (attempts.length <= count)
        attempts = (await request(member, 'GET', `/${id}/attempts`))['attempts'] as unknown[]
      expect(new Set(attempts.map((attempt) => (attempt as { message: string }).message)).size).toBe(1)
    }
    count++
  }
  await cluster.stop()
  await receiver.close()
})

it("any broker lists the first attempts, and shows and ends a receiver's pause", async () => {
  const { cluster, receiver, request } = await start()
  receiver.respond = () => ({ status: 429, headers: { 'retry-after': '3600' } })
  await request(cluster.members[0]!, 'PUT', '/a', { url: `${receiver.url}/a`, topics: ['orders'] })
  const listAttempts = async (member: Member) => {
    // The first attempt creates the history topic.
    for (let attempts: unknown[] = []; attempts.length === 0; ) {
      const page = await request(member, 'GET', '/a/attempts')
      expect(page).toMatchObject({ attempts: expect.any(Array) })
      attempts = page['attempts'] as unknown[]
    }
  }
  await Promise.all([cluster.produce('orders', 'one'), ...cluster.members.map(listAttempts)])
  for (const [index, member] of cluster.members.entries()) {
    let state: WebhookState
    do state = (await request(member, 'GET', '/a'))['state'] as WebhookState
    while (state.failing_since === null)
    expect(Date.parse(state.throttled_until!) - Date.parse(state.failing_since)).toBeCloseTo(3_600_000, -3)
    expect(await request(member, 'POST', '/a/resume', {})).toMatchObject({ state: { throttled_until: null } })
    await cluster.done(receiver.waitForRequests('/a', index + 2))
  }
  const [first] = cluster.members
  while (((await request(first!, 'GET', '/a'))['state'] as WebhookState).throttled_until === null);
  expect(await request(first!, 'POST', '/a/replay', { status: 'failed' })).toEqual({ offsets: 0 })
  await cluster.done(receiver.waitForRequests('/a', 5))
  await cluster.stop()
  await receiver.close()
})
