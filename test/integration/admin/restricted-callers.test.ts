import { afterAll, beforeAll, expect, test } from 'vitest'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const WAIT = { timeout: 10_000 }
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ isSecured: true, services: [delayedService] })
})
afterAll(() => api.stop())

const read = async (path: string) => (await api.call('GET', path)).body

test.each(['created', 'configured'])(
  'a delay topic that an API key %s delivers its records',
  async (target) => {
    const scope = [{ operation: 'all', type: 'topic', pattern: 'prefixed', name: target }]
    const key = { token: (await api.call<{ key: string }>('POST', '/v1/api-keys', { scope })).body.key }
    const name = `${target}.delay`
    const configs = { 'delayed.target': target }
    const configure = (set: object) => api.call('POST', `/v1/configs/topic/${name}`, { set }, key)
    await api.call('POST', '/v1/topics', { name: target })
    await api.call('POST', '/v1/topics', { name, ...(target === 'created' && { configs }) }, key)
    if (target === 'configured') await configure(configs)
    expect((await configure({ 'delayed.target': 'out-of-scope' })).status).toBe(403)
    await api.call('POST', `/v1/topics/${name}/records`, {
      value: 'due',
      headers: [{ key: 'deliver-after', value: '1' }],
    })
    await expect
      .poll(() => read(`/v1/topics/${target}/records`), WAIT)
      .toMatchObject({ records: [{ value: 'due' }] })
  },
  30_000,
)

test('an offset reset is audited although one of its topics is denied', async () => {
  const topics = [{ topic: 'readable' }, { topic: 'visible' }]
  for (const { topic } of topics) await api.call('POST', '/v1/topics', { name: topic })
  const rules = [
    ['read', 'topic', 'readable'],
    ['describe', 'topic', 'visible'],
    ['read', 'group', 'mine'],
    ['describe', 'group', 'other'],
  ].map(([operation, type, name]) => ({ principal: 'User:bob', operation, type, name }))
  await api.call('POST', '/v1/access/rules', { rules })
  for (const group of ['other', 'mine']) {
    const { status } = await api.call(
      'POST',
      `/v1/groups/${group}/reset-offsets`,
      { to: 'latest', topics },
      'bob',
    )
    expect(status).toBe(403)
  }
  expect(await read('/v1/groups/mine')).toMatchObject({ topics: ['readable'] })
  await expect
    .poll(() => read('/v1/audit-events?user=bob&event=change'), WAIT)
    .toMatchObject({ events: [{ summary: 'ResetOffsets mine' }] })
})

test('a name that exceeds a Kafka string only in UTF-8 is a bad request, which clients do not retry', async () => {
  const quota = { entity: { user: '😀'.repeat(10_000) }, values: { producer_byte_rate: 1 } }
  expect((await api.call('POST', '/v1/quotas', quota)).status).toBe(400)
})
