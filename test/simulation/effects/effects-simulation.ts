import { silentLogger } from '../../../src/base/logger.ts'
import type { Uuid } from '../../../src/base/uuid.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import type { Rejected } from '../../../src/state-machine/pending-requests.ts'
import type { InternalEvent } from '../../../src/state-machine/service/adapter/adapter-event.ts'
import { ServiceHost } from '../../../src/state-machine/service/host/service-host.ts'
import { DEFAULT_SERVICE_SIZES } from '../../../src/state-machine/service/host/service-size-limits.ts'
import { type SourceConsumers, SourceReader } from '../../../src/state-machine/service/input/source-reader.ts'
import type {
  EffectTargets,
  OutputProduceResult,
} from '../../../src/state-machine/service/output-buffer/output-sender.ts'
import { UNRESTRICTED_ACCESS } from '../../../src/state-machine/service/service-access.ts'
import { Random } from '../../fuzz/random.ts'
import {
  type WordCommand,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
  wordDigest,
} from '../../support/fakes/word-count.ts'
import { Clock } from './clock.ts'
import { Network } from './network.ts'
import { codec, Oracle } from './oracle.ts'
import { OUTPUT, ResendingWordCount } from './resending-word-count.ts'
import { SourcePartition } from './source-partition.ts'
import { type LeaderLog, MachinePartition } from './state-machine-partition.ts'
import { simpleTimerQueues } from './timer-queues.ts'
import { TargetTopics } from './topics.ts'

type Host = ServiceHost<WordCommand, WordEvent, WordReply, WordQuery>

/** Settings that are drawn once per run, so that different runs stress different features. */
interface RunProfile {
  readonly isSingleReplica: boolean
  readonly withTransactions: boolean
  readonly outrunsReaders: boolean
  readonly beginsNearWrap: boolean
  /** Whether output partitions lose their idempotent producer state, which permits duplicate records. */
  readonly losesProducerState: boolean
  readonly outputBytesMax: number
  readonly batchBytesMax: number
  readonly digestRecordsMax: number
}

/** A running reader and its source. */
interface ActiveReader {
  readonly reader: SourceReader
  readonly source: SourcePartition
}

/** One broker's leadership of a state machine partition, which may be stale. */
interface Leadership {
  readonly host: Host
  readonly log: LeaderLog
  readonly partition: MachinePartition
}

const MACHINES = 2
const BROKERS = 3
/** The most attempts that a client makes per command. */
const ATTEMPTS_MAX = 4
const USERS = 32
const SEQUENCES = 2 ** 31
/**
 * A batch size that fits a complete digest (a pre-aggregated summary of input records), which cannot be
 * split.
 */
const DIGEST_BATCH_BYTES = 2_200
const WORDS = ['a', 'b', 'c', 'd', '-a', '-b']

/**
 * Runs the real state machine code for handling commands, writing output records (effects) and reading input
 * topics on simulated partitions.
 */
export class EffectsSimulation {
  readonly random: Random
  readonly clock: Clock
  readonly profile: RunProfile
  readonly network: Network
  readonly oracle: Oracle
  readonly topics: TargetTopics
  readonly machines: readonly MachinePartition[]
  readonly sources: readonly SourcePartition[]
  readonly hosts: readonly Host[]
  /** The current and stale leaderships of the simulated state machine partitions, oldest first. */
  leaderships: Leadership[] = []
  readers: ActiveReader[] = []
  #nextProducerId = 1_000
  #nextName = 0

  constructor(seed: number) {
    const random = new Random(seed)
    this.random = random
    this.clock = new Clock({ seed })
    const hasLargeDigests = random.chance(0.3)
    this.profile = {
      isSingleReplica: random.chance(0.15),
      withTransactions: random.chance(0.5),
      outrunsReaders: random.chance(0.2),
      beginsNearWrap: random.chance(0.2),
      losesProducerState: random.chance(0.1),
      outputBytesMax: random.chance(0.3) ? 1_000 : 1_000_000,
      batchBytesMax: random.chance(0.5) ? (hasLargeDigests ? DIGEST_BATCH_BYTES : 1_200) : 100_000,
      digestRecordsMax: hasLargeDigests ? 8 : 3,
    }
    this.network = new Network(random, this.clock, {
      inOrder: random.chance(0.5) ? 0.9 : 0.3,
      duplicated: random.chance(0.5) ? 0.05 : 0.25,
      lost: random.chance(0.5) ? 0 : 0.15,
    })
    const { network } = this
    this.sources = [0, 1].map(
      (partition) => new SourcePartition({ topicId: 'source topic    ' as Uuid, partition }, random, network),
    )
    const machines: MachinePartition[] = []
    this.oracle = new Oracle({
      machines,
      machineCount: MACHINES,
      sources: this.sources,
      isDeleted: (topicId) => this.topics.isDeleted(topicId),
      losesProducerState: this.profile.losesProducerState,
    })
    const { oracle } = this
    for (let index = 0; index < MACHINES; index++)
      machines.push(
        new MachinePartition(index, {
          isSingleReplica: this.profile.isSingleReplica,
          random,
          network,
          observer: oracle,
        }),
      )
    this.machines = machines
    this.topics = new TargetTopics({
      random,
      keepsLast: random.chance(0.5),
      committed: (target, batch) => oracle.delivered(target, batch),
    })
    if (this.profile.beginsNearWrap) for (const machine of machines) this.#beginNearWrap(machine)
    this.hosts = Array.from({ length: BROKERS }, () => this.#newHost())
    for (const machine of machines) this.lead(machine)
    for (const source of this.sources) this.read(source)
  }

  #newHost(): Host {
    return new ServiceHost<WordCommand, WordEvent, WordReply, WordQuery>({
      name: 'word count',
      topic: { ensure: async () => true, partitionCount: () => MACHINES },
      codec: wordCodec,
      createMachine: (agenda) => new ResendingWordCount(agenda, OUTPUT),
      access: UNRESTRICTED_ACCESS,
      routeOf: (_topic, record) =>
        this.topics.routeOf(
          record,
          !this.network.isReliable && this.topics.hasOlder && this.random.chance(0.1),
        ),
      targets: this.#newTargets(),
      isDeleted: async (topicId) =>
        this.topics.all.some(({ id, isDeleted }) => isDeleted && id.topicId === topicId),
      timerService: simpleTimerQueues(this.clock),
      environment: this.clock,
      logger: silentLogger,
      batchBytesMax: this.profile.batchBytesMax,
      sizes: {
        ...DEFAULT_SERVICE_SIZES,
        outputBytesMax: this.profile.outputBytesMax,
        effectBatchBytesMax: this.random.chance(0.5) ? 300 : 10_000,
        checkpoint: { intervalBytesMin: 1_000, sliceBytesMin: 1 },
      },
    })
  }

  #newTargets(): EffectTargets {
    const timeoutResult: OutputProduceResult = { kind: 'unavailable' }
    return {
      newProducerId: () => this.network.call<number | null>(async () => this.#nextProducerId++, null),
      deliver: (target, batch) =>
        this.network.call(() => this.topics.find(target).produce(batch), timeoutResult),
    }
  }

  /** Starts the state machine with sequence numbers just before the wraparound. */
  #beginNearWrap(machine: MachinePartition): void {
    const producerId = this.#nextProducerId++
    const nextSequence = SEQUENCES * this.random.below(3) + SEQUENCES - this.random.below(8)
    const sequences = { epoch: 0, epochStart: 0, nextSequence, deliveredSequence: nextSequence - 1 }
    const events: InternalEvent[] = [
      { kind: 'producer', producerId },
      ...this.topics.newest.map(({ id }): InternalEvent => ({ kind: 'target', target: id, ...sequences })),
    ]
    this.topics.fill(producerId, (nextSequence - 1) % SEQUENCES)
    machine.add([encodeBatch({ records: events.map((own) => codec.encode({ internal: own, event: null })) })])
  }

  /** Makes a random broker the leader, without notifying the previous one. */
  lead(partition: MachinePartition): void {
    const host = this.random.pick(this.hosts)
    this.leaderships = this.leaderships.filter((one) => one.host !== host || one.partition !== partition)
    const log = partition.changeLeader()
    this.leaderships.push({ host, log, partition })
    void host.partitions.lead(partition.index, log)
  }

  /** Starts a reader on the current leader of the source. */
  read(source: SourcePartition): void {
    const reader = new SourceReader({
      source: source.view,
      consumers: this.#newConsumers(),
      createDigest: (isFineGrained) =>
        wordDigest((word) => partitionOfKey(word, MACHINES), isFineGrained, this.profile.digestRecordsMax),
      environment: this.clock,
      logger: silentLogger,
    })
    this.readers.push({ reader, source })
    reader.start()
  }

  #newConsumers(): SourceConsumers {
    const timeoutResult: Rejected = { rejected: 'unavailable' }
    return {
      partitionCount: MACHINES,
      positionOf: (partition, source) =>
        this.network.call(() => this.hostOf(partition).input.positionOf(partition, source), timeoutResult),
      consume: (partition, slice) =>
        this.network.call(() => {
          const { input } = this.hostOf(partition)
          // A leader for which the digest is a poison pill returns its unchanged position.
          const isStuck = !this.network.isReliable && this.random.chance(0.01)
          return isStuck ? input.positionOf(partition, slice.source) : input.consume(partition, slice)
        }, timeoutResult),
    }
  }

  /** Returns the leader of a state machine partition, or sometimes a stale leader. */
  hostOf(partition: number): Host {
    const leaderships = this.leaderships.filter((one) => one.partition.index === partition)
    return this.network.isReliable || this.random.chance(0.8)
      ? leaderships.at(-1)!.host
      : this.random.pick(leaderships).host
  }

  command(): void {
    const word = this.random.pick(WORDS)
    const partition = partitionOfKey(word, MACHINES)
    const host = this.hostOf(partition)
    const kind = this.random.below(4)
    if (kind === 0) {
      const dueMs = this.clock.wallMs() + this.random.below(500)
      // A burst of timers produces more than a small batch.
      for (let count = this.random.chance(0.02) ? 12 : 1; count > 0; count--)
        void host.port.submit(word, { kind: 'later', word, dueMs })
    } else if (kind === 1) {
      const to = this.random.pick(WORDS.filter((one) => partitionOfKey(one, MACHINES) === partition))
      if (to !== word) void host.port.submit(word, { kind: 'move', word, to })
    } else {
      const by = this.random.chance(0.5) ? 1 : -1
      const number = this.#nextName++
      const why = `command ${number}${by < 0 ? '-' : ''}`
      void this.#add(partition, { kind: 'add', word, by, why }, number)
    }
  }

  /**
   * Sends a command with an Idempotency-Key that other users also choose, and retries it. It must count once.
   */
  async #add(
    partition: number,
    command: WordCommand & { readonly why: string },
    number: number,
  ): Promise<void> {
    const { word, why } = command
    const idempotency = { key: String(Math.floor(number / USERS)), requestHash: '' }
    const principal = { name: `user ${number % USERS}`, scope: null }
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const reply = await this.hostOf(partition).port.submit(word, command, { principal, idempotency })
      if (!('rejected' in reply)) return this.oracle.acknowledged(partition, why)
      await new Promise<void>((resolve) => this.clock.setTimer(this.random.below(1_000), resolve))
    }
  }

  write(source: SourcePartition): void {
    const word = this.random.pick(WORDS)
    const name = `record ${this.#nextName++}${word.startsWith('-') ? '-' : ''}`
    source.write(name, word, this.profile.withTransactions)
  }
}
