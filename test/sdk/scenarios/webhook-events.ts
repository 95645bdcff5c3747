import { expect } from 'vitest'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import type { HttpBroker } from '../brokers.ts'
import { eventually, expectError, type Scenarios } from './scenario.ts'

/** Returns the first 1,000 records of a topic. */
export async function recordsOf(send: HttpBroker['send'], topic: string) {
  const route = `GET /v1/topics/${topic}/records?limit=1000`
  return (await send<{ records: { offset: number; value: string }[] }>(route)).records
}

export const WEBHOOK_EVENT_SCENARIOS: Scenarios = {
  async 'sends an event as one record, with exact integers'({ client, broker, name }) {
    const event = { tenant: name, type: 'invoice.paid', integer: '9007199254740993' }
    const { id, offset } = await client.call<{ id: string; offset: number }>('webhooks.send', {
      ...event,
      payload: { z: 'é"', a: null },
    })
    expect(await recordsOf(broker.send, 'webhook-events')).toContainEqual(
      expect.objectContaining({
        offset,
        key: name,
        value: '{"z":"é\\"","a":null,"integer":9007199254740993}',
        headers: [
          { key: 'tenant', value: name },
          { key: 'event-type', value: 'invoice.paid' },
          { key: 'webhook-id', value: id },
        ],
      }),
    )
  },

  async 'stores an event once for each tenant and idempotency key'({ client, broker, name }) {
    const event = { topic: name, type: 'paid', idempotency_key: `Größe\n${'x'.repeat(300)}` }
    const send = (tenant: string, payload: unknown) =>
      client.call('webhooks.send', { ...event, tenant, payload })
    const receipt = await send('ann', { a: 1, b: 2 })
    expect(await send('ann', { b: 2, a: 1 })).toEqual(receipt)
    expect(await send('bob', { a: 1, b: 2 })).toMatchObject({ offset: 1 })
    const error = await expectError(send('ann', { a: 2, b: 1 }), 'InvalidRequest')
    expect(error).toMatchObject({ status: 422, type: 'idempotency-key-reused' })
    expect(await recordsOf(broker.send, name)).toHaveLength(2)
  },

  async 'sends the same Idempotency-Key for an event in every language'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    await client.call('webhooks.send', {
      topic: name,
      tenant: 'ann',
      type: 'a',
      payload: 1,
      idempotency_key: 'é',
    })
    expect(proxy.requests[0]!.idempotencyKey).toBe(
      'event:a97e8fe81492055c32a91b85d905922b1460a3d5c218e60eb04417ad04d12068',
    )
  },

  async 'stores an event once if its response is lost'({ connectViaProxy, broker, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.failOnce(/^POST/, 'drop-response')
    await client.call('webhooks.send', { topic: name, tenant: 'ann', type: 'paid', payload: null })
    expect(proxy.requests).toHaveLength(2)
    expect(await recordsOf(broker.send, name)).toMatchObject([{ value: 'null' }])
  },

  async "delivers an event to its tenant, and lists that tenant's webhooks and attempts"({
    client,
    broker,
    name,
    defer,
  }) {
    const receiver = await WebhookReceiver.open()
    defer(() => receiver.close())
    // A nanoid can start with either character.
    const tenants = [`_${name}-ann`, `-${name}-bob`] as const
    const attemptsOf = (tenant: string, filter = {}) =>
      client.call('webhooks.tenant_attempts', { tenant, ...filter })
    await broker.send(`POST /v1/topics/${name}/records`, { value: null })
    for (const tenant of tenants) {
      const definition = { url: `${receiver.url}/${tenant}`, topics: [name], status_topic: `${name}-status` }
      await client.call('webhooks.set', { name: tenant, tenant, ...definition })
      expect(await broker.send(`GET /v1/webhooks/${tenant}`)).toMatchObject({
        tenant,
        status_topic: `${name}-status`,
      })
    }
    for (const tenant of tenants)
      await client.call('webhooks.send', { topic: name, tenant, type: 'paid', payload: [tenant] })
    for (const tenant of tenants) {
      expect(await receiver.waitForRequests(`/${tenant}`, 1)).toMatchObject([{ body: `["${tenant}"]` }])
      expect(await client.call('webhooks.list', { tenant })).toMatchObject([{ id: tenant, tenant }])
      await eventually(async () =>
        expect(await attemptsOf(tenant)).toMatchObject([
          { webhook: tenant, event_type: 'paid', state: 'delivered' },
        ]),
      )
    }
    expect(await attemptsOf(tenants[0], { state: 'failed' })).toEqual([])
  },

  async 'creates and revokes portal links'({ connectViaProxy, broker, name: tenant }) {
    const { client, proxy } = await connectViaProxy()
    const create = (options = {}) =>
      client.call<{ id: string }>('webhooks.create_portal_link', { tenant, ...options })
    const remaining = () => broker.send(`GET /v1/tenants/${tenant}/portal-links`)
    const options = {
      topics: [tenant],
      event_types: ['paid'],
      ttl_ms: 600_000,
      endpoint_settings: { timeout_ms: 500 },
    }
    const first = await create(options)
    expect(first).toMatchObject({ tenant, url: expect.stringContaining('https://portal.example.com') })
    expect(JSON.parse(proxy.requests[0]!.text.replace(/^[^{]*/, ''))).toEqual(options)
    proxy.failOnce(/^POST/, 'disconnect')
    const second = await create()
    await client.call('webhooks.revoke_portal_links', { tenant, link: first.id })
    expect(await remaining()).toMatchObject({ links: [{ id: second.id }] })
    await client.call('webhooks.revoke_portal_links', { tenant })
    expect(await remaining()).toEqual({ links: [] })
  },

  async 'rejects an invalid event without a request'({ connectViaProxy }) {
    const { client, proxy } = await connectViaProxy()
    const tenants = ['', '.a', 'a b', 'a\n', 'a'.repeat(201)].map((tenant) => ({ tenant }))
    for (const change of [...tenants, { type: '' }, { idempotency_key: '' }])
      await expectError(
        client.call('webhooks.send', { tenant: 'ann', type: 'paid', payload: 1, ...change }),
        'InvalidRequest',
      )
    expect(proxy.requests).toEqual([])
  },
}
