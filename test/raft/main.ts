import { parseArgs } from 'node:util'
import type { Mutant } from '../faults/mutants.ts'
import { mutantsNamed, survivingMutants } from '../faults/mutate.ts'
import { simulateBeats } from './beats/beat-world.ts'
import { MUTANTS as BEATS_MUTANTS } from './beats/mutants.ts'
import { DISK_MUTANTS } from './disk-mutants.ts'
import { DISK_STARTS } from './disk-starts.ts'
import { DiskWorld } from './disk-world.ts'
import { MUTANT_HINTS } from './mutant-hints.ts'
import { CORE_MUTANTS, ELECTION_MUTANTS } from './mutants.ts'
import { simulate, simulateElections } from './simulation.ts'

const HELP = `npm run raft -- [options]
  --world NAME  core: the core on toy logs; lies: the same, which is told things without sense; beats: its heartbeats;
                elections: the core, with many elections and few writes; disk: replicas on real storage (default core)
  --seeds N     how many worlds (default 10000)
  --seed N      the first of their seeds (default 1)
  --mutants     takes out one rule after the other, and looks whether a world finds that
  --mutant TEXT the same with those alone whose name has this`

/**
 * A kind of world: a life in one, which resolves to what was counted in it, and the rules that such worlds watch over. `starts` are states
 * that are tried before all worlds, since chance hardly comes to them.
 */
interface Kind {
  readonly starts?: Readonly<Record<string, () => Promise<void>>>
  readonly live: (seed: number) => object | Promise<object>
  readonly mutants: readonly Mutant[]
}

const KINDS: Readonly<Record<string, Kind>> = {
  core: { live: (seed) => simulate(seed), mutants: CORE_MUTANTS },
  lies: { live: (seed) => simulate(seed, 12), mutants: [] },
  elections: { live: (seed) => simulateElections(seed), mutants: ELECTION_MUTANTS },
  beats: { live: (seed) => simulateBeats(seed, 10_000), mutants: BEATS_MUTANTS },
  disk: { starts: DISK_STARTS, live: (seed) => DiskWorld.live(seed, 1500), mutants: DISK_MUTANTS },
}

const { values } = parseArgs({
  options: {
    world: { type: 'string', default: 'core' },
    seeds: { type: 'string', default: '10000' },
    seed: { type: 'string', default: '1' },
    mutants: { type: 'boolean', default: false },
    mutant: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})
const kind = KINDS[values.world]
if (values.help || kind === undefined) {
  console.log(HELP)
  process.exit(values.help ? 0 : 2)
}
if (values.mutants || values.mutant !== undefined) {
  const finder = {
    program: 'test/raft/main.js',
    args: ['--world', values.world, '--seeds', values.seeds, '--seed', values.seed],
    folders: ['src', 'test/support', 'test/raft', 'test/faults', 'test/fuzz'],
    timeMsMax: 600_000,
    hints: MUTANT_HINTS,
  }
  const mutants = mutantsNamed(kind.mutants, values.mutant ?? '')
  const surviving = await survivingMutants(mutants, finder, (line) => console.log(line))
  process.exit(surviving.length === 0 ? 0 : 1)
}
const first = Number(values.seed)
const startedMs = performance.now()
const totals = new Map<string, number>()
for (const [name, attempt] of Object.entries(kind.starts ?? {}))
  try {
    await attempt()
  } catch (error) {
    console.log(`FOUND from a start: ${name}: ${(error as Error).message.split('\n')[0]}`)
    console.log(error)
    process.exit(1)
  }
for (let seed = first; seed < first + Number(values.seeds); seed++) {
  try {
    for (const [name, count] of Object.entries(await kind.live(seed)))
      totals.set(name, (totals.get(name) ?? 0) + count)
  } catch (error) {
    const [what] = (error as Error).message.split('\n')
    console.log(`FOUND after ${seed - first + 1}: ${what} (--world ${values.world} --seed ${seed})`)
    console.log(error)
    process.exit(1)
  }
}
const seconds = (performance.now() - startedMs) / 1_000
const counts = [...totals].map(([name, count]) => `${count} ${name}`).join(', ')
console.log(`${values.seeds} worlds in ${seconds.toFixed(1)} s: ${counts}; no promise was broken`)
