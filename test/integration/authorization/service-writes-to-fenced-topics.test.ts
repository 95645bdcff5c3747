import { expect, it, onTestFinished } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { OwnerFixture } from './owner-permissions-fixture.ts'

const { NONE, INVALID_CONFIG } = ERROR_CODES
const QUIET_MS = 2_500

it.each([
  ['with', {}],
  ['without', { 'authorizer.class.name': '' }],
])('no service writes to a topic with fence.required, %s an authorizer', async (_, settings) => {
  const fixture = await OwnerFixture.start(1, settings)
  onTestFinished(() => fixture.stop())
  await fixture.createTopics('in', 'later', 'other', 'ledger')
  const definitions = Object.entries({
    '/v1/schedules/s': { pattern: '@yearly', target: { topic: 'ledger' } },
    '/v1/limits/l': { limit: 1, window: '1h', events: 'ledger' },
    '/v1/webhooks/w': { url: fixture.receiver.url, topics: ['in'], dead_letter: 'ledger' },
  })
  for (const [path, body] of definitions)
    expect((await fixture.http('admin', 'PUT', path, body)).status).toBe(201)
  expect(await fixture.configure('admin', 'later', 'delayed.target', 'ledger')).toBe(NONE)

  expect(await fixture.configure('admin', 'ledger', 'fence.required', 'true')).toBe(NONE)
  for (const [path, body] of definitions)
    expect((await fixture.http('admin', 'PUT', path, body)).status).toBe(409)
  expect(await fixture.configure('admin', 'other', 'delayed.target', 'ledger')).toBe(INVALID_CONFIG)
  expect(await fixture.configure('admin', 'later', 'retention.ms', '3600000')).toBe(NONE)
  expect((await fixture.http('admin', 'POST', '/v1/schedules/s/trigger')).status).toBe(409)
  await fixture.produce('in', 'held')
  await fixture.produce('later', 'delayed')
  for (const cost of [1, 1])
    await fixture.http('admin', 'POST', '/v1/limit-checks', { name: 'l', key: 'k', cost })
  await fixture.cluster.pass(QUIET_MS)
  expect([await fixture.valuesOf('ledger'), fixture.receiver.received]).toEqual([[], []])
  for (const path of [...definitions.map(([path]) => path), '/v1/delayed/later']) {
    const body = await fixture.get(path)
    expect((body.state ?? body).blocked_reason, path).toContain('topic ledger has fence.required')
  }
  expect(await fixture.pausedCount('scheduler')).toBe(1)

  expect(await fixture.configure('admin', 'ledger', 'fence.required', null)).toBe(NONE)
  await fixture.eventually('the webhook', () => fixture.receiver.received.length > 0)
  await fixture.eventually('the delayed record', async () =>
    (await fixture.valuesOf('ledger')).includes('delayed'),
  )
})
