import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { text } from '../../harness/options.ts'
import { reportFinding } from '../../harness/seeds.ts'
import { OwnerFixture } from './owner-permissions-fixture.ts'
import { OWNER_MUTANTS } from './owner-permissions-mutants.ts'
import { OWNER_SCENARIOS } from './owner-permissions-scenarios.ts'

const HINTS = Object.fromEntries(OWNER_MUTANTS.map(({ name, scenario }) => [name, ['--only', scenario]]))

export const harness = defineHarness({
  options: { only: text('run only the scenarios whose name contains TEXT', '') },
  async run(options) {
    const fixture = await OwnerFixture.start(1)
    for (const [name, scenario] of Object.entries(OWNER_SCENARIOS)) {
      if (!name.includes(options.only)) continue
      try {
        await scenario(fixture)
      } catch (error) {
        return reportFinding(error, name)
      }
      console.log(`passed: ${name}`)
    }
    return true
  },
  mutants: () => ({ list: OWNER_MUTANTS, detect: rerunMutated(['owners'], 120_000, HINTS) }),
})
