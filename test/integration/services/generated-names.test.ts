import { afterAll, beforeAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { runCli } from '../../../src/cli/program.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { PortalFixture } from '../../support/fixtures/portal-fixture.ts'

/** `-b` and `-J` are also global options of the CLI. */
const NANOIDS = ['_abc', '-abc', '__x', '--x', '-bcd', '-Jkl']

let fixture: PortalFixture
beforeAll(async () => {
  fixture = await PortalFixture.start({}, { services: BUILT_IN_SERVICES })
})
afterAll(() => fixture.broker.stop())

async function cli(line: string) {
  const io = new FakeIo(systemEnvironment)
  io.variables['MILLRACE_HTTP'] = fixture.broker.httpUrl
  const exitCode = await runCli(line.split(' '), io)
  return { exitCode, text: [io.outText, ...io.notes].join('\n') }
}

it.each(NANOIDS)('every service accepts the name %s from the CLI', async (id) => {
  for (const line of [
    `queue set -- ${id}`,
    `schedule set --queue=${id} -- ${id} @yearly`,
    `schedule trigger -- ${id}`,
    `job list -- ${id}`,
    `webhook set --topic webhook-events --tenant=${id} -- ${id} http://127.0.0.1:1/`,
    `limit set --limit 5 --window 1h --domain=${id} -- ${id}`,
    `limit check --domain=${id} -- ${id} ${id}`,
    `counter add -- ${id} ${id}`,
    `lock run -- ${id} true`,
    `lock acquire -- ${id}`,
  ])
    expect(await cli(line), line).toMatchObject({ exitCode: 0 })
  expect((await cli(`webhook list --tenant=${id}`)).text).toContain(id)
})

it.each(NANOIDS)('the portal shows the tenant %s only its own endpoints', async (tenant) => {
  const { token } = await fixture.createLink(`${tenant}1`)
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const url = `${fixture.url}/api/endpoints`
  const created = await fetch(url, { method: 'POST', headers, body: '{"url":"http://127.0.0.1:1/"}' })
  expect(created.status).toBe(201)
  expect(await (await fetch(url, { headers })).json()).toMatchObject({ endpoints: [{}] })
})

it('explains how to pass a name that looks like an option', async () => {
  for (const line of ['lock acquire -abc', 'lock acquire -bcd', 'webhook list --tenant -bcd'])
    expect(await cli(line)).toEqual({ exitCode: 2, text: expect.stringContaining("put it after '--'") })
})

it.each([
  ['PUT', 'limits/__proto__', { limit: 1, window: '1s' }],
  ['PUT', 'limits/a?domain=__proto__', { limit: 1, window: '1s' }],
  ['PUT', 'limits/a', { limit: 1, window: '1s', events: '__audit' }],
  ['PUT', 'limits/a', { limit: 1, window: '1s', events: '__millrace_jobs' }],
  ['PUT', 'queues/.a', {}],
  ['GET', 'links/-a', undefined],
])('rejects the reserved name in %s %s %j', async (method, path, body) => {
  const headers = { 'content-type': 'application/json' }
  const init = body ? { method, headers, body: JSON.stringify(body) } : {}
  expect((await fetch(`${fixture.broker.httpUrl}/v1/${path}`, init)).status).toBe(400)
})
