import { once } from 'node:events'
import { Agent, type IncomingMessage, type RequestOptions, request } from 'node:http'
import { request as requestTls } from 'node:https'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { insecureListeners } from '../../../src/broker/options/insecure-listeners.ts'
import { tlsMaterial } from '../../support/data/tls-material.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { PortalFixture } from '../../support/fixtures/portal-fixture.ts'

async function start(...args: Parameters<typeof PortalFixture.start>) {
  const fixture = await PortalFixture.start(...args)
  onTestFinished(() => fixture.broker.stop())
  const send = async (path: string, token: string, options: RequestOptions = {}, body?: object) => {
    const headers = {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
      ...options.headers,
    }
    const sent = request(fixture.url, { ...options, path, headers }).end(body && JSON.stringify(body))
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const { statusCode: status, headers: received } = response
    return { status, headers: received, text: await text(response), isReused: sent.reusedSocket }
  }
  return { fixture, send }
}

it('serves the page and its API, and nothing of the HTTP listener', async () => {
  const { fixture, send } = await start()
  const { url, token } = await fixture.createLink('acme')
  expect(url).toBe(`${fixture.url}/#token=${token}`)
  expect((await send('/', '')).text).toContain('<title>Webhooks</title>')
  const paths = ['/console/', '/docs', '/openapi.json', '/metrics', '/health/ready', '/v1/webhooks', '/v1/me']
  for (const path of [...paths, '/api/../v1/webhooks', '/api/nothing', '/assets/..%2fconsole%2findex.html']) {
    const { status, text } = await send(path, token)
    expect([path, status]).toEqual([path, 404])
    expect(text).not.toContain('see /docs')
  }
  for (const headers of [{}, { authorization: 'Basic YTpi' }]) {
    const rejected = await send('/api/link', 'wrong', { headers })
    expect(rejected).toMatchObject({
      status: 401,
      headers: { 'www-authenticate': 'Bearer realm="webhooks"' },
    })
  }
  const body = { url: 'http://127.0.0.1:1/' }
  const fenced = { method: 'POST', headers: { 'fence-lock': 'deploy', 'fence-token': '1' } }
  expect((await send('/api/endpoints', token, fenced, body)).status).toBe(400)
  for (const key of ['any', 'millrace-slot:other:1', 'millrace-slot:portal:999999999999999']) {
    const keyed = { method: 'POST', headers: { 'idempotency-key': key } }
    expect((await send('/api/endpoints', token, keyed, body)).text).toContain('the Idempotency-Key must be')
  }
  expect((await send('/api/endpoints', token, { method: 'POST' }, { url: `${fixture.url}/` })).text).toMatch(
    /blocked|not allowed|public/,
  )
  const metrics = await (await fetch(`${fixture.broker.httpUrl}/metrics`)).text()
  expect(metrics).toContain('millrace_portal_requests_total{method="GET",route="/",status="200"} 1')
  expect(metrics).toContain('millrace_endpoint_connections{listener="portal"}')
})

it('serves several tenants on one connection of a proxy that rewrites the Host header', async () => {
  const { fixture, send } = await start({ 'webhook.portal.url': 'https://example.com/hooks/' })
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => agent.destroy())
  const options = { agent, headers: { host: 'upstream.internal', origin: 'https://example.com' } }
  await send('/', '', options)
  for (const tenant of ['acme', 'globex', 'acme']) {
    const { url, token } = await fixture.createLink(tenant)
    expect(url).toBe(`https://example.com/hooks/#token=${token}`)
    const response = await send('/api/link', token, options)
    expect([JSON.parse(response.text).tenant, response.isReused]).toEqual([tenant, true])
    expect((await send('/api/link', '', options)).status).toBe(401)
  }
})

it("a flood of the portal evicts its own connections, not those of the broker's other listeners", async () => {
  const { fixture } = await start({
    'endpoint.max.unauthenticated.connections': '2',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
  })
  const open = async (port: number) => {
    const socket = connect({ host: '127.0.0.1', port }).on('error', () => {})
    onTestFinished(() => void socket.destroy())
    await probe(socket)
    return socket
  }
  const probe = (socket: ReturnType<typeof connect>) =>
    new Promise((resolve) => {
      socket.once('data', () => resolve('served')).once('close', () => resolve('closed'))
      socket.write(
        'GET /health/ready HTTP/1.1\r\nhost: localhost\r\n\r\n',
        (error) => error && resolve('closed'),
      )
    })
  const { http, portal } = fixture.broker.broker
  const operator = await open(http!.port)
  const first = await open(portal!.port)
  for (let count = 0; count < 4; count++) await open(portal!.port)
  expect([await probe(operator), await probe(first)]).toEqual(['served', 'closed'])
})

it('uses TLS if configured, and otherwise warns about a non-local address without an HTTPS URL', async () => {
  const { server, authority } = await tlsMaterial()
  const { logger, lines } = recordingLogger('warn')
  const exposed = { 'webhook.portal.listener': '0.0.0.0:0' }
  expect(insecureListeners(BrokerOptions.from(exposed))).not.toContain('PORTAL')
  const { fixture } = await start(
    {
      ...exposed,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,PORTAL:SSL',
      'ssl.keystore.type': 'PEM',
      'listener.name.portal.ssl.keystore.key': server.key,
      'listener.name.portal.ssl.keystore.certificate.chain': server.certificate,
    },
    { logger },
  )
  const { url } = await fixture.createLink('acme')
  const [response] = await once(
    requestTls(url, { ca: authority.certificate, agent: false }).end(),
    'response',
  )
  expect(response.resume().statusCode).toBe(200)
  expect(lines.join()).not.toContain('unencrypted')
  await start(exposed, { logger })
  expect(lines.join()).toContain('unencrypted')
})

it('allows no embedding by default, and never of the console', async () => {
  const policyOf = async (url: string) => (await fetch(url)).headers.get('content-security-policy')
  expect(await policyOf((await start()).fixture.url)).toContain("frame-ancestors 'none';")
  const { fixture } = await start({ 'webhook.portal.frame.origins': 'https://a.example,https://*.b.example' })
  expect(await policyOf(fixture.url)).toContain('frame-ancestors https://a.example https://*.b.example;')
  expect(await policyOf(`${fixture.broker.httpUrl}/console/`)).toContain("frame-ancestors 'none';")
})

it.each(['frame.origins', 'application.url', 'application.logo.url'])(
  'rejects an unsafe webhook.portal.%s',
  (name) => {
    for (const value of [
      '*',
      'https:',
      'https://*',
      'https://*.com',
      'https://a;sandbox',
      'https://u:p@a.example',
      'javascript:1',
    ])
      expect(() => BrokerOptions.from({ [`webhook.portal.${name}`]: value }), value).toThrow('expected')
  },
)
