import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { dataDirectoryIn } from '../support/broker-cluster.ts'
import { findPythonWith } from '../support/clients.ts'
import { secureBrokers } from '../support/secured-brokers.ts'
import { prepareClocks } from './clocks/clocks.ts'
import { isInside, makeNamespaces, runInside } from './namespaces.ts'
import { preparePower } from './power/power.ts'
import { runChaos, TOPIC } from './rounds.ts'
import { survivingBrokers } from './surviving-brokers.ts'
import { SYSTEM_NAMES, systemsOf } from './systems.ts'

const HELP = `npm run chaos -- [options]
  --minutes N   how long faults go on (default 2)
  --rounds N    how many faults, instead
  --seed N      the same seed has the same faults happen at the same moments (default: by the clock)
  --brokers N   how many brokers (default 3)
  --power       cuts the power of all brokers again and again: what they had not synced is lost; needs gcc
  --careless    the same where syncs of the topic's logs do nothing: it has to be found out
  --secure      brokers know each other by certificates, and clients log in, over TLS
  --systems A,B the systems that clients use beside the topic: of limits, counters, due (delayed records and schedules), webhooks and
                locks; or none (default: two of them, by the seed; none with --secure)
  --only TEXT   only faults whose name has this, such as 'kill'
  --lasting N   the share of faults, from 0 to 1, that outlast every timeout; clients must make progress during them (default 0.3)
  --no-deletions  omit the workloads that delete keys, records and topics
  --entry PATH  the program that brokers run, if it is another than the one that is built here
  --mutants     brokers that lack a rule: a run with the faults that show it has to find each
  --mutant TEXT the same with those alone whose name has this
  --keep        leave data and logs in place; a run that fails always does`

const BROKERS = 3

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '2' },
    rounds: { type: 'string' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    brokers: { type: 'string', default: String(BROKERS) },
    power: { type: 'boolean', default: false },
    careless: { type: 'boolean', default: false },
    secure: { type: 'boolean', default: false },
    systems: { type: 'string' },
    only: { type: 'string', default: '' },
    lasting: { type: 'string', default: '0.3' },
    'no-deletions': { type: 'boolean', default: false },
    entry: { type: 'string' },
    mutants: { type: 'boolean', default: false },
    mutant: { type: 'string' },
    keep: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
const chosen = values.systems ?? (values.secure ? 'none' : systemsOf(Number(values.seed)).join(','))
const systems = chosen === 'none' ? [] : chosen.split(',')
const isKnown = systems.every((name) => SYSTEM_NAMES.includes(name))
if (values.help || !isKnown) {
  console.log(HELP)
  process.exit(isKnown ? 0 : 2)
}
if (values.mutants || values.mutant !== undefined)
  process.exit((await survivingBrokers(values.mutant ?? '', values.seed, console.log)) === 0 ? 0 : 1)
if (!isInside) {
  const code = runInside()
  if (code !== null) process.exit(code)
  console.log('skipped: this machine has no network namespaces for us (unshare)')
  process.exit(0)
}
// The first process of a namespace takes no signal that it does not ask for. All others end with it.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1))
const { seed, rounds } = values
const directory = await mkdtemp(join(tmpdir(), 'millrace-chaos-'))
const python = findPythonWith('confluent_kafka', 'python3-confluent-kafka')
console.log(`seed ${seed}, systems: ${chosen}, data and logs in ${directory}`)
if (python.command === null) console.log(`without librdkafka: ${python.title}`)
const power =
  values.power || values.careless
    ? preparePower(
        directory,
        (broker) => dataDirectoryIn(directory, broker),
        values.careless ? `/${TOPIC}-` : null,
      )
    : null
if (power === null && (values.power || values.careless)) {
  console.log('skipped: gcc is needed to cut the power')
  process.exit(0)
}
const clocks = power === null ? prepareClocks(directory) : null
if (clocks === null && power === null) console.log('without wrong clocks: gcc is needed to set them')
const durationMs = Number(values.minutes) * 60_000
const brokers = Number(values.brokers)
const network = makeNamespaces(brokers)
const hosts = Array.from({ length: brokers }, (_, index) => network.hostOf(index + 1))
const report = await runChaos({
  directory,
  network,
  brokers,
  configOf: values.secure ? await secureBrokers(directory, hosts) : null,
  goesOn: (done, passedMs) => (rounds === undefined ? passedMs < durationMs : done < Number(rounds)),
  seed: Number(seed),
  python: python.command,
  systems,
  entry: values.entry ?? null,
  only: values.only,
  hasDeletions: !values['no-deletions'],
  lastingShare: Number(values.lasting),
  power,
  clocks,
  log: console.log,
}).catch((error: unknown) => {
  console.log(error)
  return null
})
if (report !== null) {
  const { acknowledged, consumed, commits, answers, violations } = report
  const gaps = [...report.gapsMs].sort((one, other) => one - other)
  const at = (share: number): string => (gaps[Math.ceil(gaps.length * share) - 1] ?? 0).toFixed(0)
  console.log(
    `${report.rounds} faults; ${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits; without an ` +
      `acknowledged record after a leader was killed, ms: p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} of ${gaps.length}`,
  )
  if (answers !== '') console.log(`answers of systems: ${answers}`)
  for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
}
const isKept = report !== null && report.violations.length === 0
console.log(
  isKept ? 'every promise was kept' : `promises were broken: see ${directory}; --seed ${seed} repeats it`,
)
if (isKept && !values.keep) await rm(directory, { recursive: true, force: true })
process.exit(isKept ? 0 : 1)
