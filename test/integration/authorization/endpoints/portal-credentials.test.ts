import { expect, it, onTestFinished } from 'vitest'
import type { Identity } from './access-model.ts'
import { EndpointFixture } from './endpoint-fixture.ts'

it('a portal link ends with the API key or password that created it', async () => {
  const fixture = await EndpointFixture.start(1, {
    'webhook.portal.listener': '127.0.0.1:0',
    'allow.everyone.if.no.acl.found': 'true',
  })
  onTestFinished(() => fixture.stop())
  const createLink = async (identity: Identity) => {
    const { text } = await fixture.done(
      fixture.clients.http(identity, 'POST /v1/tenants/acme/portal-links', '{}'),
    )
    const headers = { authorization: `Bearer ${/#token=([^"]+)/.exec(text)![1]}` }
    const url = `http://127.0.0.1:${fixture.broker.broker.portal!.port}/api/link`
    return async () => (await fixture.done(fetch(url, { headers }))).status
  }
  const [user] = await fixture.addUsers(['app'])
  const [leaked, other] = [await fixture.addKey('app', null), await fixture.addKey('app', null)]
  const links = [await createLink(leaked), await createLink(user!), await createLink(other)]
  const statuses = () => Promise.all(links.map((open) => open()))
  expect(await statuses()).toEqual([200, 200, 200])
  expect(await fixture.adminText(`DELETE /v1/api-keys/${leaked.id}`)).toMatch(/^2/)
  expect.soft(await statuses()).toEqual([401, 200, 200])
  await fixture.addUsers(['app'], 'new password')
  expect(await statuses()).toEqual([401, 401, 200])
})
