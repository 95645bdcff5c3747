import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { createClient } from '../../sdk/javascript/src/client.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'

const open = useBrowser()
let broker: MemoryBroker
beforeEach(async () => {
  broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES)
  onTestFinished(() => broker.stop())
})

test('reports that a block is not enforced in shadow mode', async () => {
  for (const command of ['set login --limit 3 --window 1d --shadow', 'check login=ann'])
    await runCli(broker.port, `limit ${command} --http ${broker.httpUrl}`)
  const ui = await open(broker.httpUrl, 'limits')
  await ui.click('login')
  await ui.act('Block', {}, ui.row('ann'))
  await ui.see('Block saved, but not enforced in shadow mode')
})

test('creates a rate limit, sees it deny, resets and blocks a key, and deletes the limit', async () => {
  const ui = await open(broker.httpUrl, 'limits')
  await ui.see('No rate limits yet')
  await ui.act('Create rate limit', { Name: 'login', Requests: '3', Per: '1d' })
  const expectChecks = async (outcome: string) => {
    await ui.act('Send test checks', { Key: MARKUP })
    await ui.see(outcome)
    await ui.click('Done')
  }
  await expectChecks('3 allowed, 2 denied')
  await ui.act('Reset', {}, ui.row(MARKUP))
  await ui.act('Block', {}, ui.row(MARKUP))
  await expectChecks('0 allowed, 5 denied')
  await ui.act('Reset', {}, ui.row(MARKUP))
  await expectChecks('3 allowed, 2 denied')
  await ui.audit('limit')
  await ui.click('Rate limits')
  await ui.see('3 per 1d', ui.row('login'))
  await ui.audit('limits')
  await ui.click('login')
  await ui.act('Delete', { 'Type login to confirm': 'login' })
  await ui.see('No rate limits yet')
})

test('overrides the limit of a busy key, as does the CLI command, and removes the override', async () => {
  const client = createClient(broker.httpUrl)
  const params = { path: { name: 'api' } }
  const check = (key: string) => client.POST('/v1/limit-checks', { body: [{ name: 'api', key }] })
  await client.PUT('/v1/limits/{name}', { params, body: { limit: 3, window: '1d' } })
  for (const key of ['acme', 'acme', 'acme', 'acme', 'bob']) await check(key)
  const ui = await open(broker.httpUrl, 'limits/api')
  await ui.see('Every key has the same limit')
  const command = await ui.act('Override', { 'Requests per 1d': '500', 'Expires in': '7d' }, ui.row('acme'))
  expect((await check('acme')).data).toMatchObject({ results: [{ limit: 500, remaining: 496 }] })
  await ui.act('Add override', { Key: MARKUP, 'Requests per 1d': '1' })
  await ui.see('1 per 1d', ui.row(MARKUP))
  await ui.audit('limit-overrides')
  await ui.act('Remove', {}, ui.row(MARKUP))
  await runCli(
    broker.port,
    `${command.replace('millrace ', '').replace('acme', 'bob')} --http ${broker.httpUrl}`,
  )
  const expected = { limit: 500, expires_at_ms: expect.any(Number) }
  expect((await client.GET('/v1/limits/{name}/overrides', { params })).data.overrides).toEqual([
    { key: 'acme', ...expected },
    { key: 'bob', ...expected },
  ])
})

test('lists all domains, and an edit keeps the other options, as does its CLI command', async () => {
  const client = createClient(broker.httpUrl)
  const paramsOf = (domain: string) => ({ path: { name: 'api' }, query: { domain } })
  const body = {
    limit: 9,
    window: '1h',
    burst: 4,
    match: { path: '/a=b' },
    shares: { low: 0.5 },
    on_error: 'deny',
  } as const
  for (const domain of 'abcd') await client.PUT('/v1/limits/{name}', { params: paramsOf(domain), body })
  const firstPage = await client.GET('/v1/limit-domains', { params: { query: { limit: 3 } } })
  expect(firstPage.data).toEqual({ domains: ['a', 'b', 'c'], next: 'c' })
  const ui = await open(broker.httpUrl, 'limits')
  await ui.fill({ Domain: 'd' }, ui.page)
  await ui.click('api')
  const command = await ui.act('Edit', { Requests: '20' })
  await runCli(broker.port, `${command.replace('millrace ', '')} --domain e --http ${broker.httpUrl}`)
  for (const domain of 'de')
    expect((await client.GET('/v1/limits/{name}', { params: paramsOf(domain) })).data).toMatchObject({
      ...body,
      limit: 20,
    })
})
