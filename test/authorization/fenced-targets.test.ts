import { expect, it, onTestFinished } from 'vitest'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { OwnerRig } from './owner-rig.ts'

const { NONE, INVALID_CONFIG } = ERROR_CODES
const QUIET_MS = 2_500

it.each([
  ['with', {}],
  ['without', { 'authorizer.class.name': '' }],
])('no service writes to a topic with fence.required, %s an authorizer', async (_, settings) => {
  const rig = await OwnerRig.start(1, settings)
  onTestFinished(() => rig.stop())
  await rig.createTopics('in', 'later', 'other', 'ledger')
  const definitions = Object.entries({
    '/v1/schedules/s': { pattern: '@yearly', target: { topic: 'ledger' } },
    '/v1/limits/l': { limit: 1, window: '1h', events: 'ledger' },
    '/v1/webhooks/w': { url: rig.receiver.url, topics: ['in'], dead_letter: 'ledger' },
  })
  for (const [path, body] of definitions)
    expect((await rig.http('admin', 'PUT', path, body)).status).toBe(201)
  expect(await rig.configure('admin', 'later', 'delayed.target', 'ledger')).toBe(NONE)

  expect(await rig.configure('admin', 'ledger', 'fence.required', 'true')).toBe(NONE)
  for (const [path, body] of definitions)
    expect((await rig.http('admin', 'PUT', path, body)).status).toBe(409)
  expect(await rig.configure('admin', 'other', 'delayed.target', 'ledger')).toBe(INVALID_CONFIG)
  expect(await rig.configure('admin', 'later', 'retention.ms', '3600000')).toBe(NONE)
  expect((await rig.http('admin', 'POST', '/v1/schedules/s/trigger')).status).toBe(409)
  await rig.produce('in', 'held')
  await rig.produce('later', 'delayed')
  for (const cost of [1, 1])
    await rig.http('admin', 'POST', '/v1/limit-checks', { name: 'l', key: 'k', cost })
  await rig.cluster.pass(QUIET_MS)
  expect([await rig.valuesOf('ledger'), rig.receiver.received]).toEqual([[], []])
  for (const path of [...definitions.map(([path]) => path), '/v1/delayed/later']) {
    const body = await rig.get(path)
    expect((body.state ?? body).blocked_reason, path).toContain('topic ledger has fence.required')
  }
  expect(await rig.pausedCount('scheduler')).toBe(1)

  expect(await rig.configure('admin', 'ledger', 'fence.required', null)).toBe(NONE)
  await rig.eventually('the webhook', () => rig.receiver.received.length > 0)
  await rig.eventually('the delayed record', async () => (await rig.valuesOf('ledger')).includes('delayed'))
})
