import { parseArgs } from 'node:util'
import { survivingMutants } from '../faults/mutate.ts'
import { OWNER_MUTANTS } from './owner-mutants.ts'
import { OwnerRig } from './owner-rig.ts'
import { OWNER_SCENARIOS } from './owner-scenarios.ts'

const HELP = `npm run owners -- [options]
  --only TEXT   runs only the scenarios whose name contains TEXT
  --mutants     removes one check of an owner's permissions at a time, and verifies that a scenario fails`

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    mutants: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(HELP)
  process.exit(0)
}
if (values.mutants) {
  const finder = {
    program: 'test/authorization/main.js',
    args: [],
    folders: ['src', 'test/support', 'test/authorization', 'test/faults'],
    timeMsMax: 120_000,
    hints: Object.fromEntries(OWNER_MUTANTS.map(({ name, scenario }) => [name, ['--only', scenario]])),
  }
  const surviving = await survivingMutants(OWNER_MUTANTS, finder, (line) => console.log(line))
  process.exit(surviving.length === 0 ? 0 : 1)
}
const rig = await OwnerRig.start(1)
for (const [name, scenario] of Object.entries(OWNER_SCENARIOS)) {
  if (!name.includes(values.only)) continue
  await scenario(rig).catch((error: Error) => {
    console.log(`FOUND ${name}: ${error.message.split('\n')[0]}`)
    console.log(error)
    process.exit(1)
  })
  console.log(`passed: ${name}`)
}
process.exit(0)
