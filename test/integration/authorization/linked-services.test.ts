import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { MultiAuthBroker, passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

interface Body {
  readonly value?: string
  readonly detail?: string
  readonly services_status?: readonly { readonly error: string | null }[]
}

async function startCluster() {
  const cluster = await MultiAuthBroker.start(testDirectory())
  onTestFinished(() => cluster.broker.stop())
  const ca = readFileSync(cluster.file('ca.pem'), 'utf8')
  const url = `https://127.0.0.1:${cluster.broker.httpPort}`
  const http = (user: string, method: string, path: string, body?: object) =>
    new Promise<Body>((resolve, reject) => {
      const headers = body && { 'content-type': 'application/json' }
      const options = { method, ca, headers, auth: `${user}:${passwordOf(user)}` }
      request(`${url}/v1/${path}`, options, (response) => resolve(json(response) as Promise<Body>))
        .on('error', reject)
        .end(JSON.stringify(body))
    })
  const allow = (...rules: readonly object[]) => http('admin', 'POST', 'access/rules', { rules })
  const revoke = (rule: Record<string, string>) =>
    http('admin', 'DELETE', `access/rules?${new URLSearchParams(rule)}`)
  return { ca, url, http, allow, revoke, bootstrap: [cluster.bootstrapOf('SASL_SSL')] }
}

const onWeb = (user: string, operation: string) => ({
  principal: `User:${user}`,
  operation,
  type: 'counter',
  name: 'web',
})

it('a link merges counters over TLS, within the permissions of its login and of its owner', {
  timeout: 60_000,
}, async () => {
  const [local, source] = await Promise.all([startCluster(), startCluster()])
  const save = () =>
    local.http('alice', 'PUT', 'links/eu', {
      bootstrap: source.bootstrap,
      tls: { ca: source.ca },
      login: { mechanism: 'plain', username: 'bob', password: passwordOf('bob') },
      services: { urls: [source.url], counters: ['web'] },
    })
  const eventually = <Value>(read: () => Promise<Value>) => expect.poll(read, { timeout: 20_000 })
  const value = async () => (await local.http('admin', 'GET', 'counters/web/home')).value
  const error = async () => (await local.http('admin', 'GET', 'links/eu')).services_status![0]!.error
  const add = () => source.http('admin', 'POST', 'counters/web', { name: 'home' })

  await local.allow(
    { principal: 'User:alice', operation: 'alter', type: 'cluster', name: 'kafka-cluster' },
    onWeb('alice', 'write'),
  )
  expect((await save()).detail).toMatch(/the owner lacks a permission.*delete/)
  await local.allow(onWeb('alice', 'delete'))
  expect((await save()).detail).toContain('returned HTTP 403')
  await source.allow(onWeb('bob', 'read'))
  expect((await save()).detail).toMatch(/returned HTTP 403.*'write'/)
  await source.allow(onWeb('bob', 'write'))
  expect((await save()).detail).toMatch(/returned HTTP 403.*__millrace_links/)
  await source.allow({ principal: 'User:bob', operation: 'read', type: 'topic', name: '__millrace_links' })
  expect((await save()).detail).toBeUndefined()
  await add()
  await eventually(value).toBe('1')

  await local.revoke(onWeb('alice', 'write'))
  await add()
  expect(await error()).toContain('the owner lacks a permission')
  await source.revoke(onWeb('bob', 'read'))
  await local.allow(onWeb('alice', 'write'))
  await eventually(error).toContain('returned HTTP 403')
  expect(await value()).toBe('1')
  await source.allow(onWeb('bob', 'read'))
  await eventually(value).toBe('2')
})
