import { ManualEnvironment } from '../../src/base/environment.ts'
import type { ReplicaId } from '../../src/base/replica-id.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { topicConfigOf } from '../../src/broker/options/topic-config.ts'
import { ALONE, type ReplicaNetwork } from '../../src/broker/partition/consensus.ts'
import type { CopyPace } from '../../src/broker/partition/copy-pace.ts'
import { Partition } from '../../src/broker/partition/partition.ts'
import { producerHooks } from '../../src/broker/partition/producer-hooks.ts'
import { errorName } from '../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import type { Message } from '../../src/raft/messages.ts'
import type { DataDirectory } from '../../src/storage/directory/data-directory.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import type { LogConfig } from '../../src/storage/log/log-config.ts'
import { keptLog } from './kept-log.ts'
import { openDirectory, TOPIC_ID } from './storage.ts'
import { nextTurn, settled } from './turns.ts'

/** The time of every record: that of a manual clock which stands still. */
const PRODUCED_MS = new ManualEnvironment().wallMs()

/** Rounds of messages after which nothing can come of them any more. */
const ROUNDS_MAX = 10_000

/** One replica with a disk of its own. */
export interface TestReplica {
  readonly id: ReplicaId
  environment: ManualEnvironment
  fileSystem: MemoryFileSystem
  directory: DataDirectory
  /** null: its process is down. */
  partition: Partition | null
  /** The errors and warnings that its last process has said. */
  lines: readonly string[]
}

/** The replicas of one partition, real but for disk and network; time stands still, whoever tests says who stands. */
export class ReplicaGroup {
  readonly replicas: TestReplica[] = []
  /** Messages on their way. */
  messages: Message[] = []
  /** The replicas that asked to discard their logs, which this group never does. */
  readonly rebuildRequests: ReplicaId[] = []
  /** Is told of each message. */
  sent: (message: Message) => void = () => {}
  /** The pace at which leaders send to followers that lag behind; null: there are no bounds. */
  pace: CopyPace | null = null
  /** The replicas for which `ReplicaNetwork.isReached` returns false. */
  readonly unreachable = new Set<ReplicaId>()
  readonly #voters: readonly ReplicaId[]
  readonly #config: Partial<LogConfig>
  #diskDelay: MemoryFileSystem['delay'] | null = null

  private constructor(voters: readonly ReplicaId[], config: Partial<LogConfig>) {
    this.#voters = voters
    this.#config = config
  }

  /** `others` begin without a log. */
  static async open(
    voters: readonly ReplicaId[],
    others: readonly ReplicaId[] = [],
    config: Partial<LogConfig> = {},
  ): Promise<ReplicaGroup> {
    const group = new ReplicaGroup(voters, config)
    for (const id of [...voters, ...others]) {
      const fileSystem = new MemoryFileSystem()
      const environment = new ManualEnvironment()
      const replica = { id, environment, fileSystem, directory: null as never, partition: null, lines: [] }
      group.replicas.push(replica)
      await group.start(replica)
    }
    return group
  }

  get #network(): ReplicaNetwork {
    const paceNow = (): CopyPace | null => this.pace
    return {
      ...ALONE,
      isReached: (replica) => !this.unreachable.has(replica),
      send: (_replica, message) => {
        this.messages.push(message)
        this.sent(message)
      },
      get pace() {
        return paceNow()
      },
    }
  }

  async start(replica: TestReplica): Promise<void> {
    const { producers, hooks } = producerHooks()
    const environment = new ManualEnvironment()
    const { logger, lines } = keptLog('warn')
    replica.environment = environment
    replica.lines = lines
    if (this.#diskDelay !== null) replica.fileSystem.delay = this.#diskDelay
    replica.directory = await openDirectory(replica.fileSystem, {
      environment,
      hooksOf: () => hooks,
      config: this.#config,
    })
    const { directory, id } = replica
    const log =
      directory.get('t', 0) ??
      (await directory.createPartition({
        topic: 't',
        topicId: TOPIC_ID,
        partition: 0,
        replicaId: id,
        voters: this.#voters.includes(id) ? this.#voters : null,
      }))
    replica.partition = new Partition({
      topic: 't',
      topicId: TOPIC_ID,
      index: 0,
      log,
      journal: directory.journal,
      self: id,
      network: this.#network,
      leadershipChanged: () => {},
      producers,
      config: topicConfigOf(new Map(), BrokerOptions.from({})),
      environment,
      logger,
      awaited: new Set(),
      damaged: () => {},
      rebuild: async () => {
        this.rebuildRequests.push(id)
        return false
      },
      tokensOf: async () => null,
    })
  }

  /** See MemoryFileSystem.delay: of all disks from now on. */
  slowDisks(delay: MemoryFileSystem['delay']): void {
    this.#diskDelay = delay
    for (const { fileSystem } of this.replicas) fileSystem.delay = delay
  }

  /** The process ends, or all power does: see MemoryFileSystem.crash for `random`. */
  stop(replica: TestReplica, isPowerCut: boolean, random?: () => number): void {
    replica.partition = null
    replica.fileSystem = isPowerCut ? replica.fileSystem.crash(random) : replica.fileSystem.kill()
    this.messages = this.messages.filter(({ to }) => to !== replica.id)
  }

  /** Gives a message to whom it is for. */
  deliver(message: Message): void {
    const to = this.replicas.find(({ id }) => id === message.to)
    to?.partition?.replica.consensus.receive(message, false)
  }

  /** Lets messages and disks go on until nothing is under way any more. */
  async settle(): Promise<void> {
    for (let idle = 0, round = 0; idle < 20; idle++, round++) {
      const messages = this.messages.splice(0)
      if (messages.length > 0) idle = 0
      if (round > ROUNDS_MAX) throw new Error(`it never ends: ${JSON.stringify(messages)}`)
      for (const message of messages) this.deliver(message)
      await nextTurn()
    }
  }

  /** Makes a replica lead, if the others let it. */
  async elect({ partition }: TestReplica): Promise<void> {
    partition!.replica.consensus.stand()
    await this.settle()
  }

  /** Makes a replica lead while another one neither hears anything nor is heard. */
  async electWithout({ partition }: TestReplica, { id: absent }: TestReplica): Promise<void> {
    const { consensus } = partition!.replica
    this.messages = []
    consensus.stand()
    for (let turn = 0; turn < 20; turn++) {
      for (const message of this.messages.splice(0))
        if (message.from !== absent && message.to !== absent) this.deliver(message)
      await this.pass()
      consensus.beat()
    }
  }

  /**
   * Has a replica append a batch of `recordCount` records of one value, which is not awaited. Returns the offset of the first.
   * @throws Error with what it answers instead
   */
  produce({ partition }: TestReplica, value: string, recordCount = 1): number {
    const record = { timestamp: PRODUCED_MS, key: null, value: Buffer.from(value) }
    const records = new Array(recordCount).fill(record)
    const appended = partition!.append(encodeBatch({ records }), 'written')
    if (appended.errorCode !== 0) throw new Error(errorName(appended.errorCode))
    return (appended as { baseOffset: number }).baseOffset
  }

  /** Lets the disks go on for a moment. */
  async pass(): Promise<void> {
    await settled(3)
  }
}
