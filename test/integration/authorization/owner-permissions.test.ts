import { afterAll, beforeAll, it } from 'vitest'
import { OwnerFixture } from './owner-permissions-fixture.ts'
import { OWNER_SCENARIOS } from './owner-permissions-scenarios.ts'

let fixture: OwnerFixture
beforeAll(async () => {
  fixture = await OwnerFixture.start(3)
})
afterAll(() => fixture.stop())

for (const [name, scenario] of Object.entries(OWNER_SCENARIOS)) it(name, () => scenario(fixture))
