import { readFileSync, writeFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { ErasurePreview, ErasureStatus } from '../../../sdk/javascript/src/generated/paths.ts'
import { AuditLog } from '../../../src/security/audit/audit-log.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FaultyStore } from '../../support/fakes/faulty-store.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { TIERED } from '../../support/fixtures/archive-fixture.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const GUIDE = readFileSync(new URL('../../../docs/operations/erasure.md', import.meta.url), 'utf8')
const WAIT = { timeout: 60_000, interval: 50 }
const KEY = 'user-42'

async function start(options: Parameters<typeof AdminApi.start>[0] = {}) {
  const api = await AdminApi.start(options)
  onTestFinished(() => api.stop())
  const cli = async (line: string, input?: string) => {
    const http = line.startsWith('erase') ? ` --http ${api.httpUrl}` : ''
    const terminal = input === undefined ? {} : { input: [input], isTyped: line.startsWith('erase') }
    const { exitCode, out, notes } = await runCli(api.brokers[0]!.port, line + http, terminal)
    return `${exitCode}: ${out}${notes.join('\n')}`
  }
  return { api, cli }
}

it('runs the examples of the guide, and erases nothing without confirmation', async () => {
  const { api, cli } = await start()
  const file = `${testDirectory()}/keys.txt`
  const example = (pattern: string) =>
    new RegExp(`millrace (${pattern}.*)`).exec(GUIDE)![1]!.replace('keys.txt', file)
  await cli(example('topic create'))
  await cli(example('produce'), 'Main Street 1\n')
  const binary = { key: { base64: '/wA=' }, value: 'x' }
  expect((await api.call('POST', '/v1/topics/orders/records', binary)).status).toBeLessThan(300)
  expect(await cli(`erase --key ${KEY}`)).toMatch(/^2: .*--yes/)
  expect(await cli(`erase --key ${KEY}`, 'y\n')).toMatch(/^1: covers 1 topic: orders.*nothing was erased/s)
  expect(await cli(`erase --key ${KEY} --topics orders,order --yes`)).toMatch(/^3: .*order matches no topic/)
  expect(await cli('erase --services')).toMatch(/^2: (?!.*--dry-run).*--yes/)
  expect(await cli('erase --key= --yes')).toMatch(/^2: .*--key is empty/)
  expect(await cli('erase --key zz --key-encoding hex --yes')).toMatch(/key number 1 is not valid hex/)
  expect((await api.call('POST', '/v1/erasures', { keys: [KEY], confirm: false })).status).toBe(400)
  expect(await cli(example('erase list'))).toBe('0: no erasure requests')
  expect(await cli(`erase list --key ${KEY}`)).toMatch(/^2: .*unknown option '--key'/)
  expect(await cli('erase --dry-run status 1')).toMatch(/^2: .*unknown option '--dry-run'/)

  writeFileSync(file, 'FF00\r\n\n')
  expect(await cli(`erase --keys-file ${file} --key-encoding hex --dry-run`)).toMatch(/orders +1\n/)
  const [, id] = /^0: (\w{24})\n/.exec(await cli(example('erase --keys-file')))!
  expect(await cli(example('erase --key .*--dry-run'))).toMatch(
    /orders +1\n.*would erase 1 record in 1 topic/,
  )
  expect(await cli(example('erase --key .*--wait'))).toMatch(
    /completed at .*replica on broker 1: 1 of 1 done.*does not wait for these copies:\n {2}backups/s,
  )
  expect(await cli(`${example('erase describe').replace(/\w{24}/, id!)} --wait`)).toMatch(
    /^0: .*completed at/,
  )
  expect(await cli(`erase --key ${KEY} --key ${KEY}x --dry-run`)).toMatch(/would erase 0 records/)
  expect(await cli(`erase --key ${KEY} --allow-empty`, 'erase\n')).toMatch(/^0: \w{24}\n/)

  const [, key, body] = /Idempotency-Key: (.*)' \\\n.*'(.*)'/.exec(GUIDE)!
  const headers = { 'idempotency-key': key!, 'content-type': 'application/json' }
  const send = async (text: string) =>
    (await fetch(`${api.httpUrl}/v1/erasures`, { method: 'POST', headers, body: text })).json()
  expect(await send(body!)).toEqual(await send(body!))
  expect(await send(body!.replace(KEY, 'other'))).toMatchObject({ status: 422 })
  const { body: page } = await api.call('GET', '/v1/erasures?limit=3')
  expect((await api.call('GET', `/v1/erasures?cursor=${page['next']}`)).body).toMatchObject({
    erasures: [{ id }],
    next: null,
  })
  expect(await (await fetch(`${api.httpUrl}/metrics`)).text()).toMatch(
    /^millrace_erasure_written_bytes_total [1-9]/m,
  )
  expect(await cli('erase --services --yes')).toMatch(/^0: .*services' deleted state/s)
  await api.call('PUT', '/v1/cluster/fence', { reason: 'failover' })
  expect(await cli(`erase --key ${KEY} --yes`)).toMatch(/^1: .*fenced/s)
}, 60_000)

it("hides other topics and other users' requests, and audits no key", async () => {
  const audited = vi.spyOn(AuditLog.prototype, 'recordChange')
  onTestFinished(() => audited.mockRestore())
  const { api } = await start({ isSecured: true, settings: { 'audit.enable': 'true' } })
  for (const name of ['mine', 'seen', 'secret']) await api.call('POST', '/v1/topics', { name })
  await api.call('POST', '/v1/topics/mine/records', { key: KEY, value: 'x' })
  const rule = (operation: string, name: string) => ({
    principal: 'User:alice',
    operation,
    type: 'topic',
    name,
  })
  await api.call('POST', '/v1/access/rules', { rules: [rule('delete', 'mine'), rule('read', 'seen')] })
  const preview = (body: object, user = 'alice') => api.call('POST', '/v1/erasures/preview', body, user)
  expect((await preview({ keys: [KEY] })).body).toMatchObject({
    topics: ['mine'],
    denied_topics: ['seen'],
    matches: [{ topic: 'mine', count: null }],
  })
  const responseTo = async (topic: string) => JSON.stringify(await preview({ topics: [topic] }))
  for (const end of ['', '*'])
    expect((await responseTo(`secret${end}`)).replaceAll('secret', 'absent')).toBe(
      await responseTo(`absent${end}`),
    )
  expect((await preview({ topics: ['__*'] }, 'admin')).status).toBe(404)

  const create = async (user: string) =>
    (await api.call('POST', '/v1/erasures', { keys: [KEY], confirm: true }, user)).body['id']
  const own = await create('alice')
  const foreign = await create('admin')
  const status = (id: unknown, as: string | { token: string }) =>
    api.call<ErasureStatus>('GET', `/v1/erasures/${id}`, undefined, as)
  expect((await api.call('GET', '/v1/erasures', undefined, 'alice')).body['erasures']).toMatchObject([
    { id: own },
  ])
  expect((await status(foreign, 'alice')).status).toBe(404)
  expect((await status(own, 'admin')).body).toMatchObject({ owner: 'User:alice', topics: ['mine'] })
  const scope = [{ operation: 'delete', type: 'topic', name: 'mine' }]
  const { body: apiKey } = await api.call<{ key: string }>('POST', '/v1/api-keys', { scope })
  const scoped = (await status(foreign, { token: apiKey.key })).body
  expect(scoped.topic_count).toBe(1)
  expect(JSON.stringify(scoped)).not.toMatch(/secret|seen/)

  const events = () => audited.mock.calls.map(([{ principal }, ...event]) => `${principal.name} ${event}`)
  await expect.poll(events, WAIT).toContain(`alice completeErasure,${own}`)
  expect(events()).toContain(`alice createErasure,${own},mine`)
  expect(events().join()).not.toContain(KEY)
}, 60_000)

it('counts each archived and local match once over the pages of a dry run', async () => {
  const settings = { 'remote.storage.url': '/archive', 'log.retention.check.interval.ms': '20' }
  const { api, cli } = await start({ settings, dependencies: { archiveStore: new FaultyStore() } })
  await api.call('POST', '/v1/topics', { name: 'a', configs: TIERED })
  await api.call('POST', '/v1/topics', { name: 'b', partitions: 3 })
  for (const topic of 'aaabb')
    for (const key of [KEY, 'user-43'])
      await api.call('POST', `/v1/topics/${topic}/records`, { key, value: 'x' })
  await expect.poll(() => cli('topic describe a'), WAIT).toMatch(/size: 0 B local, [1-9]/)
  expect(await cli(`erase --key ${KEY} --dry-run`)).toMatch(/a +3\nb +2\n/)
  const { body } = await api.call<ErasurePreview>('POST', '/v1/erasures/preview', {
    keys: [KEY],
    cursor: 'a/1',
  })
  expect(body.matches[0]!.count).toBeLessThan(3)
}, 60_000)
