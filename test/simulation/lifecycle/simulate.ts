import { sumBy } from '../../../src/base/collections.ts'
import { archiveIdOf } from '../../../src/broker/archive/archive-state.ts'
import { loadAllGroupTypes } from '../../../src/broker/coordinator/groups/group-type-registry.ts'
import { erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { ClusterSimulation } from '../cluster/cluster-simulation.ts'
import { drawFaults, injectFault } from '../cluster/faults.ts'
import { scenarioOf } from '../cluster/scenario.ts'
import * as backups from './backup-operations.ts'
import { Auditor, checkArchiveClaim, checkHealthClaim, checkRetention, checkTopics } from './checks.ts'
import { type Feature, pairName } from './feature-pairs.ts'
import type { TopicModel } from './model.ts'
import * as operations from './operations.ts'
import { recover } from './recovery.ts'
import { Site } from './site.ts'
import { takeOverWithStandby } from './standby.ts'

const RUN_MS_MAX = 3_600_000
const LAG_MS_MAX = 23 * operations.DAY_MS
const FAULT_MS_MAX = 8_000
/** The faults of the cluster simulator that need none of its workloads. */
const FAULT_NAMES = ['kill', 'power loss', 'stop', 'isolate', 'reset', 'archive outage', 'archive request']

/** Something that an operator or an application does. `topic` is the topic with a random name, if that exists. */
interface Operation {
  readonly weight: number
  /** The probability that a run includes the operation (swarm testing). Default: 1. */
  readonly share?: number
  /** Returns the work, or a falsy value if the operation is not possible now. */
  readonly plan: (
    site: Site,
    topic: TopicModel | undefined,
    name: string,
  ) => (() => Promise<unknown>) | false | undefined
}

const hasOneArchive = ({ simulation }: Site) => simulation.otherBuckets.size === 0
const hasBackup = (site: Site) => site.backups.at(-1)!.all.length > 0
const onTopic =
  (
    run: (site: Site, topic: TopicModel) => Promise<void>,
    isPossible = (_site: Site, _topic: TopicModel) => true,
  ): Operation['plan'] =>
  (site, topic) =>
    topic && isPossible(site, topic) && (() => run(site, topic))
const onSite =
  (run: (site: Site) => Promise<unknown>, isPossible = (_site: Site) => true): Operation['plan'] =>
  (site) =>
    isPossible(site) && (() => run(site))

/** A cluster without archived records may rightly choose another archive, which the model does not follow. */
function mayGetWrongArchive(site: Site): boolean {
  const image = site.brokers[0]?.archive.loaded?.context.metadata.image
  const isUnused =
    site.objectsOf().length + site.expired.size + site.removed.size === 0 && site.model.branch === 0
  return (
    site.simulation.hosts.length > 1 &&
    hasOneArchive(site) &&
    !!image &&
    (isUnused || archiveIdOf(image) !== null)
  )
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  write: { weight: 14, plan: onTopic(operations.write) },
  wait: { weight: 4, plan: onSite((site) => site.process.sleep(site.pick([3_000, 5_000, 12_000]))) },
  read: { weight: 3, plan: onSite(checkTopics) },
  restart: { weight: 3, share: 0.5, plan: onSite(operations.restart) },
  expiry: {
    weight: 3,
    plan: onTopic(
      checkRetention,
      (site, topic) => topic.retentionMs >= 0 && hasOneArchive(site) && site.removed.size === 0,
    ),
  },
  create: { weight: 12, plan: (site, topic, name) => !topic && (() => operations.createTopic(site, name)) },
  transaction: { weight: 3, share: 0.4, plan: onTopic(operations.writeTransaction) },
  retention: { weight: 3, share: 0.4, plan: onTopic(operations.changeRetention) },
  compaction: {
    weight: 3,
    share: 0.3,
    plan: onTopic(operations.toggleCompaction, (_, topic) => !topic.isTiered),
  },
  'tiering-on': {
    weight: 3,
    share: 0.7,
    plan: onTopic(operations.turnTieringOn, (_, topic) => !topic.isCompacted),
  },
  'tiering-off': {
    weight: 1.5,
    share: 0.3,
    plan: onTopic(operations.turnTieringOff, (site, topic) => topic.isTiered && hasOneArchive(site)),
  },
  'delete-records': {
    weight: 3,
    share: 0.4,
    plan: onTopic(operations.deleteSomeRecords, (_, topic) => !topic.isCompacted),
  },
  'delete-topic': { weight: 2.5, share: 0.5, plan: onTopic(operations.deleteTopic, hasOneArchive) },
  'back-up': { weight: 6, share: 0.85, plan: onSite(backups.backUp) },
  prune: { weight: 3, share: 0.4, plan: onSite(backups.prune, hasBackup) },
  restore: { weight: 2, share: 0.4, plan: onSite(backups.restore, hasBackup) },
  standby: { weight: 1.5, share: 0.3, plan: onSite(takeOverWithStandby) },
  adopt: { weight: 6, share: 0.8, plan: onSite(backups.adopt, (site) => site.needsAdoption) },
  recover: {
    weight: 5,
    share: 0.6,
    plan: (site, _, name) =>
      site.backups[0]!.all.length > 0 && hasOneArchive(site) && (() => recover(site, name)),
  },
  'roll-back': {
    weight: 4,
    share: 0.4,
    plan: onSite(
      (site) =>
        site.snapshot === null || site.chance(0.3) ? backups.snapshotDisks(site) : backups.rollBack(site),
      hasOneArchive,
    ),
  },
  erase: { weight: 3, share: 0.5, plan: onSite(operations.erase) },
  'wrong-archive': {
    weight: 3,
    share: 0.2,
    plan: (site) =>
      mayGetWrongArchive(site)
        ? () => operations.giveWrongArchive(site)
        : () => (site.chance(0.5) ? checkHealthClaim(site) : operations.fixArchive(site)),
  },
  'remove-object': {
    weight: 4,
    share: 0.35,
    plan: (site) =>
      site.removed.size > 0 && site.chance(0.7)
        ? () => operations.putObjectsBack(site)
        : site.objectsOf().length > 0 && (() => operations.removeObject(site)),
  },
  'previous-version': {
    weight: 4,
    share: 0.25,
    plan: onSite(operations.putPreviousVersionBack, (site) => operations.previousVersions(site).length > 0),
  },
  'archive-check': { weight: 2, plan: onSite(checkArchiveClaim) },
}

export const OPTIONAL_OPERATIONS = Object.keys(OPERATIONS).filter((label) => OPERATIONS[label]!.share)

/** The options of one run. */
interface LifecycleOptions {
  readonly steps: number
  /** The optional operations of the run. Default: a random subset. */
  readonly only?: readonly string[] | undefined
  readonly print?: ((line: string) => void) | undefined
}

/** Runs a random operator against a cluster. Resolves to the digest of the events, and the operations by name. @throws Violation */
export async function simulate(seed: number, run: LifecycleOptions) {
  await Promise.all([loadAllGroupTypes(), loadCompression()])
  const random = seededRandom(seed ^ 0x6c696665)
  const brokers = random() < 0.5 ? 1 : 3
  const deleteDelayMs = random() < 0.3 ? 20_000 : 7 * operations.DAY_MS
  const options = {
    'remote.delete.delay.ms': `${deleteDelayMs}`,
    'log.segment.delete.delay.ms': '500',
    'log.scrub.interval.ms': '600000',
    // As in Kafka, a producer's state expires by the timestamps of its records.
    'producer.id.expiration.ms': `${LAG_MS_MAX + operations.DAY_MS}`,
  }
  const only = FAULT_NAMES.filter((name) => name === 'kill' || random() < 0.6)
  const scenario = scenarioOf(seed, { brokers, hosts: null, disks: 'none', isTiered: true, only, options })
  const simulation = new ClusterSimulation(scenario, run.print)
  const onRejection = (error: unknown): void => simulation.fail(error)
  process.on('unhandledRejection', onRejection)
  try {
    const counts = await simulation.within(
      RUN_MS_MAX,
      'the run',
      operate(new Site(simulation, deleteDelayMs), run),
    )
    return { digest: simulation.events.digest(), counts }
  } finally {
    process.off('unhandledRejection', onRejection)
  }
}

async function operate(site: Site, { steps, only }: LifecycleOptions): Promise<Record<string, number>> {
  const { simulation, model } = site
  const auditor = new Auditor(site)
  const drawn = Object.entries(OPERATIONS).flatMap(([label, { weight, share, plan }]) =>
    // Some operations dominate a run, so that long chains of a few of them are likely.
    share === undefined || (only?.includes(label) ?? site.chance(share))
      ? [{ label, plan, weight: weight * (share ? site.pick([1, 1, 3]) : 1) }]
      : [],
  )
  const faults = drawFaults(simulation)
  const faultProbability = site.pick([0, 0.1, 0.3])
  const names = site.chance(0.7) ? ['orders'] : ['orders', 'events']
  const counts: Record<string, number> = {}
  site.lagMs = site.chance(0.4) ? LAG_MS_MAX : 0
  await site.endFaults()
  for (let step = 0; step < steps; step++) {
    const name = site.pick(names)
    const possible = drawn.flatMap(({ label, weight, plan }) => {
      const run = plan(site, model.timeline.topics.get(name), name)
      return run ? [{ label, weight, run }] : []
    })
    let choice = simulation.random() * sumBy(possible, ({ weight }) => weight)
    const { label, run } = possible.find(({ weight }) => {
      choice -= weight
      return choice < 0
    })!
    if (site.chance(faultProbability)) startFault(site, () => injectFault(simulation, faults))
    if (label === 'wrong-archive') auditor.forget()
    const pairs = pairsOf(site, label, name, counts)
    await run()
    await auditor.audit()
    for (const counted of [label, ...pairs]) counts[counted] = (counts[counted] ?? 0) + 1
  }
  auditor.forget()
  await repairAndCheck(site)
  await auditor.audit()
  return counts
}

/** Returns the pairs of features that an operation runs: its own feature, with each one that has left its mark before. */
function pairsOf(site: Site, label: string, name: string, counts: Record<string, number>): string[] {
  const isInBackup = site.backups.every(
    ({ all }) => all.length === 0 || all.some(({ timeline }) => timeline.topics.has(name)),
  )
  const features: Record<string, Feature | false> = {
    erase: 'erasure',
    standby: 'standby',
    restore: 'recovery',
    recover: isInBackup && 'recovery',
  }
  const own = features[label]
  const present: (Feature | false)[] = [
    site.objectsOf().length > 0 && 'tiering',
    site.model.timeline.erasures.some(({ values }) => values.length > 0) && 'erasure',
    'standby' in counts && 'standby',
  ]
  return present.flatMap((other) => (own && other && other !== own ? pairName(own, other) : []))
}

/** Injects a fault, which lasts into the next operations. The bucket fails some requests meanwhile. */
function startFault(site: Site, inject: () => () => void): void {
  const { simulation, undos } = site
  simulation.isInjectingFaults = true
  const undo = inject()
  undos.add(undo)
  site.process.setTimer(simulation.random() * FAULT_MS_MAX, () => {
    if (undos.delete(undo)) undo()
    simulation.isInjectingFaults &&= undos.size > 0
  })
}

/** Undoes the operator's mistakes. Everything must then be readable, and every request must complete. */
async function repairAndCheck(site: Site): Promise<void> {
  site.log('repair everything')
  await operations.fixArchive(site)
  await operations.putObjectsBack(site)
  await site.endFaults()
  if (site.needsAdoption) await backups.adopt(site)
  if (site.expired.size > 0 && site.model.branch > 0) await backups.giveUpExpiredRecords(site)
  await site.eventually(async () => {
    const open = await site.onBroker(async (broker) =>
      erasuresOf((await broker.erasures.load()).context.metadata.image, true),
    )
    return open?.length === 0 ? null : `the erasure ${open?.[0]?.id} does not complete`
  })
  await checkRetention(site)
  await site.eventually(async () => {
    const unreadable = await checkTopics(site)
    return unreadable && `${unreadable} cannot be read`
  })
  await checkArchiveClaim(site)
}
