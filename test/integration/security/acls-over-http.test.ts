import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
})
afterAll(() => broker.stop())

const validatedFetch = openApiFetch()

async function request(
  method: string,
  path: string,
  body?: object,
): Promise<[status: number, answer: object]> {
  const response = await validatedFetch(`${broker.httpUrl}/v1/access/${path}`, {
    method,
    ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  })
  return [response.status, (await response.json()) as object]
}

const rule = (change: object = {}) => ({
  type: 'schedule',
  pattern: 'literal',
  name: 'nightly',
  principal: 'User:alice',
  host: '*',
  operation: 'read',
  permission: 'allow',
  ...change,
})

describe('ACLs over HTTP', () => {
  it('are created with defaults, listed in pages, and deleted by filter', async () => {
    const short = { type: 'schedule', name: 'nightly', principal: 'User:alice', operation: 'read' }
    const others = [rule({ name: 'a|b', pattern: 'prefixed' }), rule({ type: 'topic', permission: 'deny' })]
    expect(await request('POST', 'rules', { rules: [short, ...others] })).toEqual([
      200,
      { rules: [rule(), ...others] },
    ])
    const listed: object[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const [, page] = await request('GET', `rules?limit=1&cursor=${encodeURIComponent(cursor)}`)
      const { rules, next } = page as { readonly rules: object[]; readonly next: string | null }
      listed.push(...rules)
      cursor = next
    }
    expect(listed).toEqual([rule(), others[0], others[1]])
    expect(await request('GET', 'rules?type=schedule&pattern=match&name=a|bc')).toEqual([
      200,
      { rules: [others[0]], next: null },
    ])
    expect(await request('DELETE', 'rules?principal=User:alice&type=schedule')).toEqual([
      200,
      { rules: [rule(), others[0]] },
    ])
    expect(await request('GET', 'rules')).toEqual([200, { rules: [others[1]], next: null }])
  })

  it('are rejected if invalid, and cannot be deleted without a filter', async () => {
    for (const change of [{ name: '' }, { type: 'cluster' }, { principal: 'alice' }, { type: 'planet' }])
      expect((await request('POST', 'rules', { rules: [rule(change)] }))[0]).toBe(400)
    expect((await request('DELETE', 'rules'))[0]).toBe(400)
  })
})

describe('roles over HTTP', () => {
  it('are granted to users, and deleted together with their members and ACLs', async () => {
    expect((await request('PUT', 'roles/writer/members/alice'))[0]).toBe(404)
    expect(await request('PUT', 'roles/writer')).toEqual([200, { name: 'writer' }])
    for (const user of ['bob', 'alice', 'carl'])
      expect(await request('PUT', `roles/writer/members/${user}`)).toEqual([200, { role: 'writer', user }])
    expect((await request('DELETE', 'roles/writer/members/carl'))[0]).toBe(200)
    const members = ['alice', 'bob']
    expect(await request('GET', 'roles')).toEqual([200, { roles: [{ name: 'writer', members }], next: null }])
    await request('POST', 'rules', { rules: [rule({ principal: 'Role:writer' })] })
    expect((await request('DELETE', 'roles/writer'))[0]).toBe(200)
    expect((await request('DELETE', 'roles/writer'))[0]).toBe(404)
    await request('PUT', 'roles/writer')
    expect(await request('GET', 'roles')).toEqual([
      200,
      { roles: [{ name: 'writer', members: [] }], next: null },
    ])
    expect(await request('GET', 'rules?principal=Role:writer')).toEqual([200, { rules: [], next: null }])
  })
})

it('listing ACLs returns 409 on a broker without an authorizer', async () => {
  const open = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
  expect((await fetch(`${open.httpUrl}/v1/access/rules`)).status).toBe(409)
  await open.stop()
})
