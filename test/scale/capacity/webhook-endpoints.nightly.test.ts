import { expect, it, onTestFinished, vi } from 'vitest'
import { chunksOf } from '../../../src/base/collections.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { CAPACITY_TIMEOUT_MS, CYCLE_COUNT, scaled, startCapacityBroker } from './capacity-broker.ts'

const TOPIC = 'webhook-events'
const ENDPOINTS = [...Array(scaled(25_000)).keys()]
const WAIT = { timeout: 300_000, interval: 100 }

/** The same endpoints fail in every cycle, so that their retries pile up. */
const isDown = (endpoint: number) => endpoint % 10 === 0
const isPaused = (endpoint: number) => endpoint % 10 === 1
const idOf = (endpoint: number) => `ep_${String(endpoint).padStart(24, '0')}`
const tenantOf = (endpoint: number) => `customer-${endpoint}`

it('delivers to 25,000 endpoints while a tenth is down and a tenth is paused', {
  timeout: CAPACITY_TIMEOUT_MS,
}, async () => {
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  /** Has a bit for each cycle whose event an endpoint has accepted. */
  const accepted = new Uint32Array(ENDPOINTS.length)
  let foreignCount = 0
  receiver.respond = ({ path, body }) => {
    receiver.received.length = 0
    const { endpoint, cycle } = JSON.parse(body) as { endpoint: number; cycle: number }
    if (path !== `/hooks/${endpoint}`) foreignCount++
    if (isDown(endpoint)) return { status: 503 }
    accepted[endpoint]! |= 1 << cycle
    return {}
  }
  const waitForCycles = (endpoints: readonly number[], count: number) =>
    vi.waitFor(() => expect(endpoints.find((one) => accepted[one] !== 2 ** count - 1)).toBeUndefined(), WAIT)
  const { call, scrape } = await startCapacityBroker({
    'egress.allowed.networks': '127.0.0.0/8',
    'egress.tenant.allowed.networks': '127.0.0.0/8',
  })
  async function changePaused(action: 'pause' | 'resume'): Promise<void> {
    for (const chunk of chunksOf(ENDPOINTS.filter(isPaused), 20))
      await Promise.all(chunk.map((endpoint) => call('POST', `/v1/webhooks/${idOf(endpoint)}/${action}`)))
  }
  async function listIds(query = ''): Promise<string[]> {
    const ids: string[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const path: string = `/v1/webhooks?limit=500${query}${cursor && `&cursor=${cursor}`}`
      const { webhooks, next } = await call<{ webhooks: { id: string }[]; next: string | null }>('GET', path)
      ids.push(...webhooks.map(({ id }) => id))
      cursor = next
    }
    return ids
  }

  await call('POST', '/v1/topics', { name: TOPIC })
  for (const chunk of chunksOf(ENDPOINTS, 200)) {
    const webhooks = chunk.map((endpoint) => ({
      id: idOf(endpoint),
      tenant: tenantOf(endpoint),
      topics: [TOPIC],
      url: `${receiver.url}/hooks/${endpoint}`,
      event_types: ['invoice.paid', 'invoice.voided'],
    }))
    const saved = await call<{ webhooks: { status: number }[] }>('POST', '/v1/webhooks', { webhooks })
    expect(saved.webhooks.filter(({ status }) => status !== 201)).toEqual([])
  }
  expect(await listIds()).toEqual(ENDPOINTS.map(idOf))
  await changePaused('pause')

  const healthy = ENDPOINTS.filter((endpoint) => !isDown(endpoint) && !isPaused(endpoint))
  for (let cycle = 0; cycle < CYCLE_COUNT; cycle++) {
    for (const chunk of chunksOf(ENDPOINTS, 500)) {
      const records = chunk.map((endpoint) => ({
        value: JSON.stringify({ endpoint, cycle, note: 'x'.repeat(200) }),
        headers: [
          { key: 'tenant', value: tenantOf(endpoint) },
          { key: 'event-type', value: 'invoice.paid' },
        ],
      }))
      await call('POST', `/v1/topics/${TOPIC}/records`, records)
    }
    await waitForCycles(healthy, cycle + 1)
  }
  await changePaused('resume')
  await waitForCycles(ENDPOINTS.filter(isPaused), CYCLE_COUNT)

  const down = ENDPOINTS.filter(isDown)
  expect(foreignCount).toBe(0)
  expect(await listIds('&only=failing')).toEqual(down.map(idOf))
  await vi.waitFor(async () => {
    const metrics = await scrape()
    expect(metrics.value('millrace_webhook_pending_records')).toBe(down.length * CYCLE_COUNT)
    expect(metrics.value('millrace_webhook_missed_total')).toBe(0)
  }, WAIT)
  const rejections = { service: 'webhooks', limit: 'service.memory.bytes' }
  expect((await scrape()).value('millrace_service_memory_rejections_total', rejections)).toBe(0)
})
