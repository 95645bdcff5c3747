import { afterAll, beforeAll, it } from 'vitest'
import { OwnerRig } from './owner-rig.ts'
import { OWNER_SCENARIOS } from './owner-scenarios.ts'

let rig: OwnerRig
beforeAll(async () => {
  rig = await OwnerRig.start(3)
})
afterAll(() => rig.stop())

for (const [name, scenario] of Object.entries(OWNER_SCENARIOS)) it(name, () => scenario(rig))
