import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { expect, it, onTestFinished } from 'vitest'
import type { Identity } from './access-model.ts'
import { EndpointFixture } from './endpoint-fixture.ts'

async function startPortal(settings: Readonly<Record<string, string>> = {}) {
  const fixture = await EndpointFixture.start(1, {
    'webhook.portal.listener': '127.0.0.1:0',
    'allow.everyone.if.no.acl.found': 'true',
    ...settings,
  })
  onTestFinished(() => fixture.stop())
  const createLink = async (identity: Identity) => {
    const { text } = await fixture.done(
      fixture.clients.http(identity, 'POST /v1/tenants/acme/portal-links', '{}'),
    )
    expect(text).toMatch(/^201/)
    const headers = { authorization: `Bearer ${/#token=([^"]+)/.exec(text)![1]}` }
    const url = `http://127.0.0.1:${fixture.broker.broker.portal!.port}/api/link`
    return async () => (await fixture.done(fetch(url, { headers }))).status
  }
  return { fixture, createLink }
}

it('a portal link ends with the API key or password that created it', async () => {
  const { fixture, createLink } = await startPortal()
  const [user] = await fixture.addUsers(['app'])
  const leaked = await fixture.addKey('app', null)
  const other = await fixture.addKey('app', null)
  const links = [await createLink(leaked), await createLink(user!), await createLink(other)]
  const statuses = () => Promise.all(links.map((open) => open()))
  expect(await statuses()).toEqual([200, 200, 200])
  expect(await fixture.adminText(`DELETE /v1/api-keys/${leaked.id}`)).toMatch(/^2/)
  expect.soft(await statuses()).toEqual([401, 200, 200])
  await fixture.addUsers(['app'], 'new password')
  expect(await statuses()).toEqual([401, 401, 200])
})

it('a portal link expires with its JWT, and an operator can suspend or revoke it earlier', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-portal-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const { privateKey, publicKey } = await generateKeyPair('ES256')
  writeFileSync(
    `${directory}/jwks`,
    JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'k' }] }),
  )
  const { fixture, createLink } = await startPortal({
    'sasl.oauthbearer.jwks.endpoint.url': `file://${directory}/jwks`,
  })
  const iat = Math.floor(fixture.environment.wallMs() / 1000)
  const secret = await new SignJWT({ sub: 'app', iat, exp: iat + 60 })
    .setProtectedHeader({ alg: 'ES256', kid: 'k' })
    .sign(privateKey)
  const jwt = { user: 'app', secret, isKey: true, scope: null }
  const first = await createLink(jwt)
  await fixture.addAcls([{ principal: 'User:app', permission: 'all tenant *' }])
  expect(await first()).toBe(200)
  const deny = { principal: 'User:app', permission: 'alter tenant *', isDeny: true }
  await fixture.addAcls([deny])
  expect(await first()).toBe(401)
  await fixture.removeAcl(deny)
  expect(await first()).toBe(200)
  await fixture.admin('DELETE /v1/tenants/acme/portal-links')
  const second = await createLink(jwt)
  expect([await first(), await second()]).toEqual([401, 200])
  await fixture.pass(61_000)
  expect(await second()).toBe(401)
})
