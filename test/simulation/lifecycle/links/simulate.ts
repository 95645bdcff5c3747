import { sumBy } from '../../../../src/base/collections.ts'
import { loadAllGroupTypes } from '../../../../src/broker/coordinator/groups/group-type-registry.ts'
import { loadCompression } from '../../../../src/protocol/compression.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'
import { LinkSimulation } from '../../links/link-simulation.ts'
import { recoverFromMirror, replaceCluster } from './backups.ts'
import { checkFigure, checkNames, GROUPS } from './checks.ts'
import { Clients } from './clients.ts'
import { checkGone, doneRequests, erase, watchReports } from './erasure.ts'
import * as operations from './operations.ts'
import { Pair, type TopicModel } from './pair.ts'
import { copyAgain, damageMirror, missRecords, Stops } from './stops.ts'
import { failOver, heal, promote } from './switches.ts'

const RUN_MS_MAX = 3_600_000
const NAMES = ['orders', 'events']
const PARTITIONS_MAX = 3

/** The random choices of one step. */
interface Step {
  readonly pair: Pair
  readonly clients: Clients
  readonly stops: Stops
  readonly topic: TopicModel
  readonly address: PartitionAddress
}

/** Something that an operator or an application does. */
interface Operation {
  readonly weight: number
  /** The probability that a run includes the operation (swarm testing). Default: 1. */
  readonly share?: number
  readonly run: (step: Step) => unknown
}

const operation = (weight: number, share: number | null, run: Operation['run']): Operation => ({
  weight,
  run,
  ...(share !== null && { share }),
})

const OPERATIONS: Readonly<Record<string, Operation>> = {
  write: operation(12, null, ({ pair, clients, address }) => operations.write(pair, clients, address)),
  wait: operation(5, null, ({ pair }) => pair.sleep(pair.pick([2_000, 6_000, 15_000]))),
  load: operation(2, null, ({ pair, clients }) => {
    clients.loadPauseMs = pair.pick([null, 300, 1_000])
  }),
  heal: operation(1.5, null, ({ pair, stops }) => heal(pair, stops)),
  create: operation(
    1,
    0.4,
    ({ pair }) => pair.topics.has(NAMES[1]!) || operations.createTopic(pair, NAMES[1]!),
  ),
  configure: operation(4, 0.6, ({ pair, topic }) => operations.configure(pair, topic)),
  'raise-limit': operation(1, 0.25, ({ clients, address }) => clients.useRaisedLimit(address)),
  'add-partition': operation(
    1,
    0.3,
    ({ pair, topic }) => topic.partitionCount < PARTITIONS_MAX && operations.addPartition(pair, topic),
  ),
  'delete-records': operation(2, 0.3, ({ pair, address }) => operations.deleteRecords(pair, address)),
  transaction: operation(4, 0.5, ({ pair, clients }) => {
    const isCommit = pair.chance(0.5)
    const openMs = pair.pick([0, 3_000, 12_000])
    pair.log(`source: ${isCommit ? 'commit' : 'abort'} a transaction after ${openMs} ms`)
    void clients.transact(pair.addresses, isCommit, openMs)
    return pair.sleep(500)
  }),
  commit: operation(4, 0.5, ({ pair, address }) => operations.commitAtSource(pair, address)),
  'delete-group': operation(1, 0.3, ({ pair }) =>
    operations.removeGroup(pair, pair.source, pair.pick(GROUPS)),
  ),
  'local-commit': operation(1, 0.25, ({ pair, address }) => operations.commitLocally(pair, address)),
  pause: operation(3, 0.6, ({ pair }) => operations.setPaused(pair, pair.chance(0.6))),
  throttle: operation(2, 0.4, ({ pair }) => operations.setThrottle(pair, pair.pick([20, 100, 1e6]))),
  'delete-mirror': operation(1, 0.3, ({ pair, topic }) => operations.deleteMirror(pair, topic)),
  'copy-again': operation(1, 0.3, ({ pair, address }) => copyAgain(pair, address)),
  damage: operation(1, 0.3, ({ pair, address }) => damageMirror(pair, address)),
  'miss-records': operation(0.7, 0.3, async ({ pair, clients, stops, address }) => {
    // A harmless gap must not stop a mirror, also after an accepted one.
    for (const hasTombstone of [true, false]) {
      await missRecords(pair, clients, address, hasTombstone)
      await heal(pair, stops)
    }
  }),
  'accept-gap': operation(0, 0.6, () => {}),
  erase: operation(1.5, 0.4, ({ pair }) => erase(pair)),
  'tiering-on': operation(3, 0.35, ({ pair, topic }) =>
    operations.turnTieringOn(pair, pair.pick([pair.source, pair.mirror]), topic),
  ),
  restore: operation(0.7, 0.3, ({ pair, clients }) => replaceCluster(pair, clients, 'recovery')),
  standby: operation(0.7, 0.3, ({ pair, clients }) => replaceCluster(pair, clients, 'standby')),
  recover: operation(1, 0.3, ({ pair, topic }) => recoverFromMirror(pair, topic)),
  'auto-create': operation(0, 0.5, () => {}),
  figure: operation(0, 0.8, () => {}),
  promote: operation(1, 0.6, ({ pair, clients, stops }) => promote(pair, clients, stops)),
  failover: operation(1, 0.4, ({ pair, clients }) => failOver(pair, clients)),
}

export const OPTIONAL_LINK_OPERATIONS = Object.keys(OPERATIONS).filter((label) => OPERATIONS[label]!.share)

/** The options of one run. */
interface LinkRunOptions {
  readonly steps: number
  /** The optional operations of the run. Default: a random subset. */
  readonly only?: readonly string[] | undefined
  readonly print?: ((line: string) => void) | undefined
}

/** Runs a random operator against two linked clusters. Resolves to the operations by name. @throws Violation */
export async function simulateLinks(seed: number, run: LinkRunOptions) {
  await Promise.all([loadAllGroupTypes(), loadCompression()])
  const simulation = new LinkSimulation(
    seed,
    seededRandom(seed ^ 0x6c696e6b)() < 0.7 ? 1 : 3,
    null,
    run.print,
  )
  simulation.addArchives()
  const pair = new Pair(simulation)
  await simulation.run(() => operate(pair, run), RUN_MS_MAX)
  return { digest: simulation.events.digest(), counts: pair.counts }
}

async function operate(pair: Pair, { steps, only }: LinkRunOptions) {
  const clients = new Clients(pair)
  const drawn = Object.entries(OPERATIONS).flatMap(([label, { weight, share, run }]) =>
    share === undefined || (only?.includes(label) ?? pair.chance(share))
      ? [{ label, run, weight: weight * (share ? pair.pick([1, 1, 3]) : 1) }]
      : [],
  )
  const has = (name: string) => drawn.some(({ label }) => label === name)
  const faultProbability = pair.pick([0, 0.1, 0.25])
  pair.usesErasure = has('erase')
  const stops = new Stops(pair, has('accept-gap'))
  await pair.endFaults()
  await operations.createTopic(pair, NAMES[0]!, !has('tiering-on'))
  clients.loadPauseMs = pair.pick([null, 300, 1_000])
  await pair.sleep(pair.pick([0, 25_000]))
  operations.noteBacklog(pair, pair.topics.get(NAMES[0]!)!)
  await pair.persist('add the link', () => pair.save(has('throttle') ? { bytesPerSecondMax: 100 } : {}))
  pair.isLinked = true
  for (const watching of [stops.watch(), watchReports(pair)])
    watching.catch((error: unknown) => pair.simulation.fail(error))
  if (has('auto-create')) void clients.createTopicsAutomatically()
  for (let step = 0; step < steps; step++) {
    let choice = pair.simulation.random() * sumBy(drawn, ({ weight }) => weight)
    const { label, run } = drawn.find(({ weight }) => {
      choice -= weight
      return choice < 0
    })!
    if (pair.chance(faultProbability)) operations.startFault(pair)
    const address = pair.pick(pair.addresses)
    await run({ pair, clients, stops, address, topic: pair.topics.get(address.topic)! })
    checkNames(pair)
    if (has('figure')) await checkFigure(pair)
    for (const region of [pair.source, pair.mirror]) await checkGone(pair, region, doneRequests(pair, region))
    pair.count(label)
  }
  await promote(pair, clients, stops)
  await heal(pair, stops)
}
