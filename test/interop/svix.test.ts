import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Webhook } from 'svix'
import { expect, it, onTestFinished } from 'vitest'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { PortalFixture } from '../support/fixtures/portal-fixture.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { applicationDirectory } from '../support/runtime/test-directory.ts'

const SECRET = `whsec_${Buffer.alloc(24, 1).toString('base64')}`
const PAYLOAD = { name: 'Jörg' }

async function start() {
  const [fixture, receiver] = await Promise.all([PortalFixture.start(), WebhookReceiver.open()])
  onTestFinished(async () => {
    await fixture.broker.stop()
    await receiver.close()
  })
  /** Verifies the first request to a path, as a receiver that reads only Svix's headers. */
  async function verify(path: string, secret: string) {
    const { headers, body } = (await receiver.waitForRequests(path, 1))[0]!
    const prefixed = Object.entries(headers).filter(([name]) => name.startsWith('svix-'))
    return new Webhook(secret).verify(body, Object.fromEntries(prefixed) as Record<string, string>)
  }
  return { fixture, receiver, verify }
}

it("Svix's library verifies endpoints that a customer has created, edited and rotated", async () => {
  const { fixture, receiver, verify } = await start()
  async function portal(settings: object, method: string, path: string, body: object) {
    const { token } = await fixture.createLink('acme', { endpoint_settings: settings })
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const response = await fetch(`${fixture.url}/api/${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    })
    expect(response.ok).toBe(true)
    return (await response.json()) as { id: string; secret: string }
  }
  const imported = {
    url: receiver.url,
    topics: ['webhook-events'],
    tenant: 'acme',
    mode: 'svix',
    secret: SECRET,
  }
  await fixture.admin('PUT', 'webhooks/old', imported)
  await portal({}, 'PUT', 'endpoints/old', { url: `${receiver.url}/edited` })
  const rotated = await portal({}, 'POST', 'endpoints/old/rotate', {})
  const { id } = await portal({ mode: 'svix' }, 'POST', 'endpoints', { url: `${receiver.url}/new` })
  const created = await portal({}, 'POST', `endpoints/${id}/rotate`, {})
  await portal({}, 'POST', 'endpoints', { url: `${receiver.url}/standard` })
  await fixture.sendEvent('acme', 'user.created', PAYLOAD)

  expect(await verify('/edited', SECRET)).toEqual(PAYLOAD)
  expect(await verify('/edited', rotated.secret)).toEqual(PAYLOAD)
  expect(await verify('/new', created.secret)).toEqual(PAYLOAD)
  await expect(verify('/new', SECRET)).rejects.toThrow('No matching signature')
  await expect(verify('/standard', SECRET)).rejects.toThrow('Missing required headers')
  const forged = { ...imported, headers: { 'Svix-Id': '1' } }
  await expect(fixture.admin('PUT', 'webhooks/old', forged)).rejects.toThrow('reserved')
})

it("the migration guide's program imports endpoints from a stub of Svix's API", async () => {
  const { fixture, receiver, verify } = await start()
  const endpoint = (id: string, fields: object) => ({
    id,
    url: `${receiver.url}/${id}`,
    description: '',
    ...fields,
  })
  const responses: Record<string, object> = {
    app: { data: [{ id: 'app_1', uid: 'acme' }], done: true },
    endpoint: {
      data: [endpoint('ep_1', { filterTypes: ['user.created'], throttleRate: 5 })],
      done: false,
      iterator: '1',
    },
    'endpoint?iterator=1': {
      data: [endpoint('ep_2', { channels: ['eu'] }), endpoint('ep_3', { disabled: true, filterTypes: null })],
      done: true,
    },
    headers: { headers: { 'x-team': 'a' }, sensitive: [] },
    secret: { key: SECRET },
  }
  receiver.respond = ({ path }) => ({ body: JSON.stringify(responses[path.split('/').at(-1)!] ?? {}) })
  const guide = readFileSync(join(packageRoot, 'docs/guides/migrate-from-svix.md'), 'utf8')
  const file = join(applicationDirectory(), 'import.mjs')
  writeFileSync(file, /^```js file=import.mjs\n(.*?)^```/ms.exec(guide)![1]!)
  const env = { SVIX_TOKEN: 'token', SVIX_URL: receiver.url, MILLRACE_URL: fixture.broker.httpUrl }
  const result = await new Promise((resolve) =>
    execFile(process.execPath, [file], { env }, (error, output) => resolve([error?.code, output])),
  )
  expect(result).toEqual([1, 'imported ep_1\nfailed to import ep_2: it has channels\nimported ep_3\n'])
  expect(await fixture.admin('GET', 'webhooks/ep_3')).toMatchObject({ state: { status: 'paused' } })
  await fixture.sendEvent('acme', 'user.deleted', {})
  await fixture.sendEvent('acme', 'user.created', PAYLOAD)
  expect(await verify('/ep_1', SECRET)).toEqual(PAYLOAD)
})
