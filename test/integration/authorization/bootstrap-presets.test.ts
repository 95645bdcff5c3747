import { expect, onTestFinished, test } from 'vitest'
import { ADMIN_IDENTITY, EndpointFixture } from './endpoints/endpoint-fixture.ts'

test('a new cluster grants the presets in security.bootstrap.presets', async () => {
  const fixture = await EndpointFixture.start(1, {
    'super.users': 'User:other',
    'security.bootstrap.presets': `${ADMIN_IDENTITY.user}:metrics`,
  })
  onTestFinished(() => fixture.stop())
  expect(await fixture.adminText('GET /metrics')).toMatch(/^200/)
  expect(await fixture.adminText('PUT /v1/queues/q', {})).toMatch(/^403/)
})
