import { AssertionError } from '../../../../src/base/assert.ts'
import { withTimeout } from '../../../../src/base/timing.ts'
import { linkOf } from '../../../../src/broker/metadata/links.ts'
import type { LinkClient } from '../../../../src/broker/mirror/control/link-client.ts'
import { describeLink } from '../../../../src/broker/mirror/control/link-status.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import type { Link } from '../../../../src/model/broker/link.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'
import { Violation } from '../../cluster/violation.ts'
import type { LinkSimulation, Region } from '../../links/link-simulation.ts'

export const LINK = 'link'
const POLL_MS = 500
const CALL_MS_MAX = 40_000
const SETTLE_MS_MAX = 180_000

/** The operator's knowledge of a topic of the source. The source's log is the model of its records. */
export interface TopicModel {
  readonly name: string
  partitionCount: number
  wasCompacted: boolean
  /** By partition, an end offset of the source from before the mirror was created. Below it, a mirror has never caught up. */
  backlogEnds: readonly number[]
}

/** A record that the current source has acknowledged. */
interface Acknowledged extends PartitionAddress {
  readonly offset: number
  readonly atMs: number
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
      if ([Violation, AssertionError, TypeError, RangeError].some((type) => error instanceof type))
        throw error
      return error
    })
  }

  /** Repeats a command of the production Kafka client until it succeeds. */
  kafka<Result>(region: Region, description: string, command: (cluster: Cluster) => Promise<Result>) {
    if (!description.startsWith('read '))
      this.log(`${region === this.source ? 'source' : 'mirror'}: ${description}`)
    return this.persist(description, () => this.simulation.withCluster(region, command))
  }

  /** Runs the work of an HTTP route on a broker of the mirror. */
  async onLinks<Result>(work: (client: LinkClient, link: Link | null) => Promise<Result>): Promise<Result> {
    const { broker } = this.pick(this.mirror.hosts)
    if (broker === null) throw new Error('the broker is down')
    const client = await broker.links.load()
    if (!(await client.context.metadata.barrier.pass())) throw new Error('there is no controller')
    return work(client, linkOf(client.context.metadata.image, LINK))
  }

  /** Runs `link describe`. */
  status() {
    return this.onLinks((client, link) => describeLink(client, link!, () => true))
  }

  /** Runs `link create` or `link alter`. */
  save(fields: Partial<Link>, attaches = false): Promise<unknown> {
    const added: Link = {
      ...{ name: LINK, sourceClusterId: '', topics: ['*'], prefix: '', groups: ['*'] },
      ...{ copiesAcls: false, isPaused: false },
      bootstrap: this.source.hosts.map(({ hostName }) => `${hostName}:9092`),
    }
    return this.onLinks((client, previous) =>
      client.call('save', {
        link: { ...(previous ?? added), ...fields },
        previous,
        attaches,
        hasSecret: false,
      }),
    )
  }
}
