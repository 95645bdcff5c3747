import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { metadataOf, quorumOf } from './cluster-state.ts'
import { COMMITTED, readPartition } from './consumers.ts'
import { blockPaths } from './faults.ts'
import { tryCommitOffset } from './offset-commits.ts'
import { IdempotentWriter, recordOf, type Target } from './producers.ts'
import type { Outage } from './scenario.ts'
import { pathsOf } from './targeted-faults.ts'
import { TransactionalProducer } from './transactional-producer.ts'

/**
 * The time that one round of probes may take. It covers fencing (9 s), an election and several client
 * timeouts.
 */
const ROUND_MS_MAX = 30_000
/** The duration of a short simulated outage: longer than it takes to fence a broker. */
const SHORT_OUTAGE_MS = 12_000
/**
 * The duration of a long simulated outage. It exceeds replica.lag.time.max.ms and the broker's other
 * timeouts, which are at most 30 s.
 */
const LONG_OUTAGE_MS = 35_000
const EXTRA_MS_MAX = 10_000
const POLL_MS = 200
const PROBE_PARTITIONS = 3

/** An outage in progress. */
interface ActiveOutage {
  /** The brokers that are up and connected, directly or through a relay. */
  readonly serving: readonly BrokerHost[]
  readonly undo: () => void
}

/**
 * Injects one long fault into a healthy cluster and demands progress while it lasts, once at its start and
 * once at its end. @throws Violation
 */
export async function runOutage(simulation: ClusterSimulation, outage: Outage): Promise<void> {
  const { leaderId, topics } = await simulation.within(
    ROUND_MS_MAX,
    'describing the cluster',
    describeCluster(simulation),
  )
  const coordinatorIds = topics.flatMap(({ isInternal, partitions }) =>
    isInternal ? partitions.map((partition) => partition.leaderId) : [],
  )
  const probes = simulation.hosts.map((host) => new ProgressProbe(simulation, host))
  const durationMs =
    (simulation.random() < 0.5 ? SHORT_OUTAGE_MS : LONG_OUTAGE_MS) + simulation.random() * EXTRA_MS_MAX
  const endMs = simulation.clock.nowMs + durationMs
  simulation.events.add('fault', `${outage} for ${Math.round(durationMs)} ms, metadata leader ${leaderId}`)
  simulation.disruptionsMs.push(simulation.clock.nowMs)
  const { serving, undo } = inject(simulation, outage, leaderId, coordinatorIds)
  // A reassignment can leave a partition with fewer replicas, or with most of them in one rack.
  const targets = simulation.targets.filter(({ topic, partition }) => {
    const { partitions } = topics.find(({ name }) => name === topic)!
    const { replicaNodes } = partitions.find(({ partitionIndex }) => partitionIndex === partition)!
    return serving.filter(({ nodeId }) => replicaNodes.includes(nodeId!)).length > replicaNodes.length / 2
  })
  const active = probes.filter(({ host }) => serving.includes(host))
  for (const startMs of [simulation.clock.nowMs + simulation.random() * 1_000, endMs]) {
    await simulation.advance(Math.max(0, startMs - simulation.clock.nowMs))
    const stalled = (): string => `${outage}: ${active.flatMap(({ status }) => status ?? []).join(', ')}`
    await simulation.within(ROUND_MS_MAX, stalled, Promise.all(active.map((probe) => probe.run(targets))))
  }
  undo()
  simulation.countEvent(`an outage is survived: ${outage}`)
}

async function describeCluster({ admin }: ClusterSimulation) {
  for (;;) {
    const quorum = await quorumOf(admin)
    const metadata = await metadataOf(admin)
    if (quorum !== null && metadata !== null) return { leaderId: quorum.leaderId, topics: metadata.topics }
    await admin.backOff()
  }
}

function inject(
  simulation: ClusterSimulation,
  outage: Outage,
  leaderId: number,
  coordinatorIds: readonly number[],
): ActiveOutage {
  const { hosts, random } = simulation
  const leader = hosts.find(({ nodeId }) => nodeId === leaderId)!
  const shuffled = simulation.randomHosts(hosts.length)
  const victim = random() < (outage === 'link-down' ? 0.75 : 0.3) ? leader : shuffled[0]!
  if (outage === 'link-down') {
    const others = shuffled.filter((host) => host !== victim)
    // A coordinator that is cut off from the metadata leader acts on stale metadata.
    const peer = others.find(({ nodeId }) => coordinatorIds.includes(nodeId!)) ?? others[0]!
    const paths = pathsOf(victim.name, [peer.name])
    return {
      serving: hosts,
      undo: blockPaths(simulation, random() < 0.8 ? paths : [paths[Math.floor(random() * paths.length)]!]),
    }
  }
  const lost = outage === 'rack-down' ? hosts.filter(({ rack }) => rack === victim.rack) : [victim]
  const serving = hosts.filter((host) => !lost.includes(host))
  if (outage === 'broker-isolated' || (outage === 'rack-down' && random() < 0.3)) {
    const others = random() < 0.5 ? serving.map(({ name }) => name) : simulation.names
    const paths = lost.flatMap(({ name }) => pathsOf(name, others))
    return { serving, undo: blockPaths(simulation, paths) }
  }
  const method = (['kill', 'cutPower', 'stop'] as const)[Math.floor(random() * 3)]!
  for (const host of lost) host[method]()
  return { serving, undo: () => simulation.restore() }
}

/** A client that bootstraps from a single broker. Each step retries until it succeeds. */
class ProgressProbe {
  readonly host: BrokerHost
  readonly #simulation: ClusterSimulation
  readonly #name: string
  readonly #client: ClusterClient
  readonly #writer: IdempotentWriter
  /** One producer per partition of the new topic, so that a round covers several leaders and coordinators. */
  readonly #producers: readonly TransactionalProducer[]
  #round = 0
  /** The step in progress, or null between rounds. */
  status: string | null = null

  constructor(simulation: ClusterSimulation, host: BrokerHost) {
    this.host = host
    this.#simulation = simulation
    this.#name = `probe-${host.name}`
    this.#client = simulation.newClient(this.#name, [host.name])
    this.#writer = new IdempotentWriter(this.#client)
    this.#producers = Array.from({ length: PROBE_PARTITIONS }, (_, partition) => {
      const id = `${this.#name}-${partition}`
      return new TransactionalProducer(
        simulation.newClient(id, [host.name]),
        id,
        simulation.random() < 0.2 ? 1 : 2,
      )
    })
  }

  get #topic(): string {
    return `${this.#name}-${this.#round}`
  }

  /**
   * Checks availability: creates a topic, commits a transaction and an offset, and produces to `targets`. The
   * transaction directly follows the topic's creation, while some brokers may not know the topic yet.
   */
  async run(targets: readonly Target[]): Promise<void> {
    this.#round++
    const steps = {
      'creating a topic': () => this.#simulation.ensureTopic(this.#client, this.#topic, {}, PROBE_PARTITIONS),
      'committing and reading a transaction': () =>
        Promise.all(this.#producers.map((_, partition) => this.#commitTransaction(partition))),
      'committing an offset': () => this.#commitOffset(),
      producing: () => this.#produce(targets),
    }
    for (const [step, work] of Object.entries(steps)) {
      this.status = `${step} through ${this.host.name}`
      this.#simulation.events.add('probe', this.status)
      await work()
    }
    this.status = null
  }

  async #commitOffset(): Promise<void> {
    while (
      (await tryCommitOffset(this.#client, this.#simulation.targets[0]!.topic, this.#name, this.#round)) !==
      true
    )
      await this.#client.backOff()
  }

  /** Commits a transaction in the new topic, and waits until a read_committed consumer receives it. */
  async #commitTransaction(partition: number): Promise<void> {
    const client = this.#client
    const address = { topic: this.#topic, partition }
    const writes = [{ address, records: [recordOf(client, this.#name)] }]
    while ((await this.#producers[partition]!.run(writes, true)) !== 'committed') await client.backOff()
    while (((await readPartition(client, address, COMMITTED))?.records.length ?? 0) === 0)
      await client.process.sleep(POLL_MS)
  }

  async #produce(targets: readonly Target[]): Promise<void> {
    const value = `${this.#name}:${this.#round}`
    const records = [recordOf(this.#client, value)]
    for (const target of targets)
      target.history.acknowledged(await this.#writer.write(target, records), value)
  }
}
