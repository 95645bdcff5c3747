import { expect, it, onTestFinished, vi } from 'vitest'
import type { Schedule } from '../../../sdk/javascript/src/generated/paths.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const DAILY = { algorithm: 'fixed_window', limit: 5, window: 'day', zone: 'BST' }
const DEFINITIONS = {
  'schedules/report': { pattern: '0 9 * * *', zone: 'BST', target: { topic: 'events' } },
  'limits/daily': DAILY,
  'counter-namespaces/visits': { windows: true, zone: 'BST' },
  'webhooks/hook': { url: 'http://127.0.0.1:1/', topics: ['quiet'], rate_limit: DAILY },
}

it('rejects a zone abbreviation everywhere, and warns of stored ones, which keep working', async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
  const api = await AdminApi.start({ services: BUILT_IN_SERVICES, settings })
  onTestFinished(() => api.stop())
  for (const name of ['events', 'quiet']) await api.call('POST', '/v1/topics', { name })
  const saveAll = () =>
    Promise.all(Object.entries(DEFINITIONS).map(([path, body]) => api.call('PUT', `/v1/${path}`, body)))
  for (const { body } of await saveAll()) expect(body['detail']).toContain('Europe/London or Asia/Dhaka')

  // Store them as the first release did, which did not recognize abbreviations.
  const { test } = RegExp.prototype
  const spy = vi.spyOn(RegExp.prototype, 'test').mockImplementation(function (this: RegExp, text) {
    return !this.source.includes('GMT|UCT') && test.call(this, text)
  })
  const saved = await saveAll()
  spy.mockRestore()
  for (const { status, body } of saved) expect(status, JSON.stringify(body)).toBeLessThan(300)

  for (const action of ['pause', 'resume', 'trigger'])
    expect(await api.call('POST', `/v1/schedules/report/${action}`)).toMatchObject({ status: 200 })
  expect(
    (await api.call<{ schedules: Schedule[] }>('GET', '/v1/schedules')).body.schedules[0]!.state,
  ).toMatchObject({
    next: expect.stringContaining('T03:00:00'),
    warning: expect.stringContaining('runs as before, but the time zone BST is ambiguous'),
  })
  const { out } = await runCli(api.brokers[0]!.port, 'cluster health --json')
  for (const kind of ['schedule', 'limit-zone', 'counter-zone', 'webhook-zone'])
    expect(out).toContain(`${kind}-ambiguous`)
})
