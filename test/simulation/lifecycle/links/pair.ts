import { AssertionError } from '../../../../src/base/assert.ts'
import { getOrCreate } from '../../../../src/base/collections.ts'
import { withTimeout } from '../../../../src/base/timing.ts'
import { linkOf } from '../../../../src/broker/metadata/links.ts'
import type { LinkClient } from '../../../../src/broker/mirror/control/link-client.ts'
import { describeLink } from '../../../../src/broker/mirror/control/link-status.ts'
import type { Broker } from '../../../../src/broker/startup/broker.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import type { Link } from '../../../../src/model/broker/link.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'
import { Violation } from '../../cluster/violation.ts'
import type { LinkSimulation, Region } from '../../links/link-simulation.ts'
import { nameOf, PartitionModel } from './model.ts'

export const LINK = 'link'
/** The target of topic recoveries, which the link excludes. */
export const RECOVERED_PREFIX = 'recovered-'
const POLL_MS = 500
const CALL_MS_MAX = 40_000
const SETTLE_MS_MAX = 180_000

/** The operator's knowledge of a topic of the source. */
export interface TopicModel {
  readonly name: string
  partitionCount: number
  wasCompacted: boolean
  /** Whether a log repair has removed a record in either cluster. */
  wasDamaged?: true
  /** Whether either cluster has ever tiered the topic, which can then not be compacted. */
  wasTiered: boolean
}

/** A record that the current source has acknowledged. */
interface Acknowledged extends PartitionAddress {
  readonly offset: number
  readonly atMs: number
}

/** Returns whether an error shows a bug, and is not the failure of a command. */
export function isBug(error: unknown): boolean {
  return [Violation, AssertionError, TypeError, RangeError].some((type) => error instanceof type)
}

/** Two clusters with a link between them, whose direction changes with every switch. */
export class Pair {
  readonly simulation: LinkSimulation
  /** The cluster that the clients' bootstrap address leads to. */
  source: Region
  mirror: Region
  readonly topics = new Map<string, TopicModel>()
  acknowledged: Acknowledged[] = []
  /** The topics that the link must create, because the mirror has never had them or the operator has deleted them. */
  readonly reservedNames = new Set<string>()
  /** The offsets that consumers, and not the current link, have committed in the mirror, as `GROUP TOPIC-PARTITION@OFFSET`. */
  readonly localOffsets = new Set<string>()
  /** The `id` of each record that an erasure request has covered, in either cluster. */
  readonly erasable = new Set<string>()
  /** The records that must leave both clusters. A failover can lose a request before the link has copied it. */
  readonly erased = new Set<string>()
  /** By request ID, the key, and the values that the source had acknowledged for it when the request was made. */
  readonly erasures = new Map<string, { readonly key: string; readonly values: Set<string> }>()
  /** Whether the run has the operation `erase`. Other operations then erase keys between their steps. */
  usesErasure = false
  /** Whether the mirror's cluster is fenced for a failback. */
  isMirrorFenced = false
  /** The operations, rare events and pairs of features of the run. */
  readonly counts: Record<string, number> = {}
  readonly #partitions = new Map<string, PartitionModel>()
  /** False between the removal of a link and the addition of the next. */
  isLinked = false
  /** Ends the faults that are in progress. */
  readonly undos = new Set<() => void>()

  constructor(simulation: LinkSimulation) {
    this.simulation = simulation
    this.source = simulation.east
    this.mirror = simulation.west
  }

  get nowMs(): number {
    return this.simulation.clock.nowMs
  }

  get addresses(): PartitionAddress[] {
    return [...this.topics.values()].flatMap(({ name, partitionCount }) =>
      Array.from({ length: partitionCount }, (_, partition) => ({ topic: name, partition })),
    )
  }

  /** Whether no fault is in progress, and all brokers run. */
  get isHealthy(): boolean {
    const hosts = [...this.source.hosts, ...this.mirror.hosts]
    return this.undos.size === 0 && hosts.every(({ broker }) => broker !== null)
  }

  modelOf(address: PartitionAddress): PartitionModel {
    return getOrCreate(this.#partitions, nameOf(address), () => new PartitionModel())
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }

  roleOf(region: Region): 'source' | 'mirror' {
    return region === this.source ? 'source' : 'mirror'
  }

  log(message: string): void {
    this.simulation.events.add('operator', message)
  }

  chance(probability: number): boolean {
    return this.simulation.random() < probability
  }

  pick<Item>(items: Iterable<Item>): Item {
    const list = [...items]
    return list[Math.floor(this.simulation.random() * list.length)]!
  }

  sleep(ms: number): Promise<void> {
    return this.simulation.sleep(ms)
  }

  /** Polls until `pendingReason` resolves to null. @throws Violation with its last result if that takes too long */
  async eventually(pendingReason: () => Promise<string | null>): Promise<void> {
    for (const endMs = this.nowMs + SETTLE_MS_MAX; ; await this.sleep(POLL_MS)) {
      const reason = await pendingReason()
      if (reason === null) return
      if (this.nowMs > endMs) throw new Violation(reason)
    }
  }

  async endFaults(): Promise<void> {
    for (const undo of this.undos) if (this.undos.delete(undo)) undo()
    await this.simulation.startAll()
  }

  /** Repeats a command until it succeeds. */
  async persist<Result>(description: string, command: () => Promise<Result>): Promise<Result> {
    let result: Result | Error | undefined
    await this.eventually(async () => {
      result = await this.attempt(command())
      return result instanceof Error ? `cannot ${description}: ${result.message}` : null
    })
    return result as Result
  }

  /** Resolves to the result of a command, or to its error. Rethrows the errors that show a bug. */
  attempt<Result>(command: Promise<Result>): Promise<Result | Error> {
    const timeout = new Error('the command timed out')
    return withTimeout(this.source.client.process, CALL_MS_MAX, command, timeout).catch((error: Error) => {
      if (isBug(error)) throw error
      return error
    })
  }

  /** Repeats a command of the production Kafka client until it succeeds. */
  kafka<Result>(region: Region, description: string, command: (cluster: Cluster) => Promise<Result>) {
    if (!description.startsWith('read ')) this.log(`${this.roleOf(region)}: ${description}`)
    return this.persist(description, () => this.simulation.withCluster(region, command))
  }

  /** Runs the work of an HTTP route on any broker. */
  async onBroker<Result>(region: Region, work: (broker: Broker) => Promise<Result>): Promise<Result> {
    const { broker } = this.pick(region.hosts)
    if (broker === null) throw new Error('the broker is down')
    return work(broker)
  }

  /** Runs the work of an HTTP route for links on any broker of a cluster. */
  async onLinks<Result>(
    work: (client: LinkClient, link: Link | null) => Promise<Result>,
    region = this.mirror,
  ): Promise<Result> {
    const client = await this.onBroker(region, ({ links }) => links.load())
    if (!(await client.context.metadata.barrier.pass())) throw new Error('there is no controller')
    return work(client, linkOf(client.context.metadata.image, LINK))
  }

  /** Runs `link describe`. */
  status() {
    return this.onLinks((client, link) => describeLink(client, link!, () => true))
  }

  /** The link as the operator adds it. */
  get definition(): Link {
    return {
      name: LINK,
      sourceClusterId: '',
      topics: ['*'],
      prefix: '',
      groups: ['*'],
      copiesAcls: false,
      isPaused: false,
      excludedTopics: [`${RECOVERED_PREFIX}*`],
      bootstrap: this.source.hosts.map(({ hostName }) => `${hostName}:9092`),
    }
  }

  /** Runs `link create` or `link alter`. */
  save(fields: Partial<Link>, attaches = false): Promise<unknown> {
    return this.onLinks((client, previous) =>
      client.call('save', {
        link: { ...(previous ?? this.definition), ...fields },
        previous,
        attaches,
        hasSecret: false,
      }),
    )
  }
}
