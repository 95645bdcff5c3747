import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import type { Refused } from '../../src/machine/answers.ts'
import { partitionOfKey } from '../../src/machine/partition-of-key.ts'
import type { OwnEvent } from '../../src/machine/system/own-event.ts'
import type { Delivery, EffectTargets } from '../../src/machine/system/sender.ts'
import { OPEN_ACCESS } from '../../src/machine/system/service-access.ts'
import { SourceReader, type SourceTakers } from '../../src/machine/system/source-reader.ts'
import { SystemHost } from '../../src/machine/system/system-host.ts'
import { SYSTEM_SIZES } from '../../src/machine/system/system-sizes.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { Chance } from '../fuzz/chance.ts'
import {
  type WordCommand,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
} from '../support/word-count.ts'
import { plainAgendas } from './agendas.ts'
import { Clock } from './clock.ts'
import { type LedLog, MachinePartition } from './machine-partition.ts'
import { Network } from './network.ts'
import { codec, Oracle } from './oracle.ts'
import { OUTPUT, Retelling } from './retelling.ts'
import { SourcePartition } from './source-partition.ts'
import { TargetTopics } from './topics.ts'
import { WordDigest } from './word-digest.ts'

type Host = SystemHost<WordCommand, WordEvent, WordReply, WordQuery>

/** The kind of a world: drawn once, so that some are calm in one way and wild in another. */
interface Climate {
  readonly isAlone: boolean
  readonly withTransactions: boolean
  readonly outrunsReaders: boolean
  readonly beginsNearWrap: boolean
  /** Targets lose what they know of producers, so that some effects may be there twice. */
  readonly forgets: boolean
  readonly startsAt: 'earliest' | 'latest'
  readonly outboxBytesMax: number
  readonly batchBytesMax: number
  /** Machines are told of sources by digests. */
  readonly digests: boolean
}

/** A reader, and how it ends. */
interface Reading {
  readonly reader: SourceReader
  readonly source: SourcePartition
}

/** A machine as one broker leads it, or thinks so. */
interface Leading {
  readonly host: Host
  readonly log: LedLog
  readonly partition: MachinePartition
}

const MACHINES = 2
const BROKERS = 3
/** The most times that a client sends a command. */
const ASKED_MAX = 4
const USERS = 32
const SEQUENCES = 2 ** 31
/** A digest is never cut into parts. */
const DIGEST_BATCH_BYTES = 2_200
const WORDS = ['a', 'b', 'c', 'd', '-a', '-b']

/** Brokers, machines, sources and targets, of which everything that is decided, sent and read is the real code. */
export class World {
  readonly chance: Chance
  readonly clock: Clock
  readonly climate: Climate
  readonly network: Network
  readonly oracle: Oracle
  readonly topics: TargetTopics
  readonly machines: readonly MachinePartition[]
  readonly sources: readonly SourcePartition[]
  readonly hosts: readonly Host[]
  /** The newest last. */
  leading: Leading[] = []
  readings: Reading[] = []
  #nextProducerId = 1_000
  #nextName = 0

  constructor(seed: number) {
    const chance = new Chance(seed)
    this.chance = chance
    this.clock = new Clock({ seed })
    const digests = chance.is(0.3)
    this.climate = {
      isAlone: chance.is(0.15),
      withTransactions: chance.is(0.5),
      outrunsReaders: chance.is(0.2),
      beginsNearWrap: chance.is(0.2),
      forgets: chance.is(0.1),
      startsAt: chance.is(0.8) ? 'earliest' : 'latest',
      outboxBytesMax: chance.is(0.3) ? 1_000 : 1_000_000,
      batchBytesMax: chance.is(0.5) ? (digests ? DIGEST_BATCH_BYTES : 1_200) : 100_000,
      digests,
    }
    this.network = new Network(chance, this.clock, {
      inOrder: chance.is(0.5) ? 0.9 : 0.3,
      repeated: chance.is(0.5) ? 0.05 : 0.25,
      lost: chance.is(0.5) ? 0 : 0.15,
    })
    const { network } = this
    this.sources = [0, 1].map(
      (partition) => new SourcePartition({ topicId: 'source topic    ' as Uuid, partition }, chance, network),
    )
    const machines: MachinePartition[] = []
    this.oracle = new Oracle({
      machines,
      machineCount: MACHINES,
      sources: this.sources,
      isDeleted: (topicId) => this.topics.isDeleted(topicId),
      forgets: this.climate.forgets,
    })
    const { oracle } = this
    for (let index = 0; index < MACHINES; index++)
      machines.push(
        new MachinePartition(index, { isAlone: this.climate.isAlone, chance, network, observer: oracle }),
      )
    this.machines = machines
    this.topics = new TargetTopics({
      chance,
      keepsLast: chance.is(0.5),
      committed: (target, batch) => oracle.appeared(target, batch),
    })
    if (this.climate.beginsNearWrap) for (const machine of machines) this.#beginNearWrap(machine)
    this.hosts = Array.from({ length: BROKERS }, () => this.#newHost())
    for (const machine of machines) this.lead(machine)
    for (const source of this.sources) this.read(source)
  }

  #newHost(): Host {
    return new SystemHost<WordCommand, WordEvent, WordReply, WordQuery>({
      name: 'word count',
      topic: { ensure: async () => true, partitionCount: () => MACHINES },
      codec: wordCodec,
      begin: (agenda) => new Retelling(agenda, OUTPUT),
      access: OPEN_ACCESS,
      routeOf: (_topic, record) =>
        this.topics.routeOf(record, !this.network.isCalm && this.topics.hasOlder && this.chance.is(0.1)),
      targets: this.#newTargets(),
      isDeleted: async (topicId) =>
        this.topics.all.some(({ id, isGone }) => isGone && id.topicId === topicId),
      agendas: plainAgendas(this.clock),
      environment: this.clock,
      logger: silentLogger,
      batchBytesMax: this.climate.batchBytesMax,
      sizes: {
        ...SYSTEM_SIZES,
        outboxBytesMax: this.climate.outboxBytesMax,
        effectBatchBytesMax: this.chance.is(0.5) ? 300 : 10_000,
        checkpoint: { behindBytesMin: 1_000, sliceBytesMin: 1 },
      },
    })
  }

  #newTargets(): EffectTargets {
    const silence: Delivery = { kind: 'unavailable' }
    return {
      newProducerId: () => this.network.call<number | null>(async () => this.#nextProducerId++, null),
      deliver: (target, batch) => this.network.call(() => this.topics.find(target).produce(batch), silence),
    }
  }

  /** As if the machine had written for years. */
  #beginNearWrap(machine: MachinePartition): void {
    const producerId = this.#nextProducerId++
    const nextSequence = SEQUENCES * this.chance.below(3) + SEQUENCES - this.chance.below(8)
    const known = { epoch: 0, epochStart: 0, nextSequence, doneSequence: nextSequence - 1 }
    const events: OwnEvent[] = [
      { kind: 'producer', producerId },
      ...this.topics.newest.map(({ id }): OwnEvent => ({ kind: 'target', target: id, ...known })),
    ]
    this.topics.fill(producerId, (nextSequence - 1) % SEQUENCES)
    machine.add([encodeBatch({ records: events.map((own) => codec.encode({ own, event: null })) })])
  }

  /** Another broker leads the machine; the one before does not know it yet. */
  lead(partition: MachinePartition): void {
    const host = this.chance.pick(this.hosts)
    this.leading = this.leading.filter((one) => one.host !== host || one.partition !== partition)
    const log = partition.lead()
    this.leading.push({ host, log, partition })
    void host.lead(partition.index, log)
  }

  /** The source has a leader, which hands its records on. */
  read(source: SourcePartition): void {
    const reader = new SourceReader({
      source: source.view,
      takers: this.#newTakers(),
      telling: this.climate.digests
        ? { beginDigest: (isFine) => new WordDigest(MACHINES, isFine) }
        : { concerns: ({ key }) => partitionOfKey(String(key), MACHINES) },
      startsAt: this.climate.startsAt,
      environment: this.clock,
      logger: silentLogger,
    })
    this.readings.push({ reader, source })
    reader.start()
  }

  #newTakers(): SourceTakers {
    const silence: Refused = { refused: 'unavailable' }
    return {
      partitionCount: MACHINES,
      positionOf: (partition, source) =>
        this.network.call(() => this.hostOf(partition).positionOf(partition, source), silence),
      take: (partition, slice) =>
        this.network.call(() => this.hostOf(partition).take(partition, slice), silence),
    }
  }

  /** The leader of a machine, as somebody believes who may be behind. */
  hostOf(partition: number): Host {
    const led = this.leading.filter((one) => one.partition.index === partition)
    return this.network.isCalm || this.chance.is(0.8) ? led.at(-1)!.host : this.chance.pick(led).host
  }

  command(): void {
    const word = this.chance.pick(WORDS)
    const partition = partitionOfKey(word, MACHINES)
    const host = this.hostOf(partition)
    const kind = this.chance.below(4)
    if (kind === 0) {
      const dueMs = this.clock.wallMs() + this.chance.below(500)
      void host.submit(word, { kind: 'later', word, dueMs })
    } else if (kind === 1) {
      const to = this.chance.pick(WORDS.filter((one) => partitionOfKey(one, MACHINES) === partition))
      if (to !== word) void host.submit(word, { kind: 'move', word, to })
    } else {
      const by = this.chance.is(0.5) ? 1 : -1
      const number = this.#nextName++
      const why = `command ${number}${by < 0 ? '-' : ''}`
      void this.#add(partition, { kind: 'add', word, by, why }, number)
    }
  }

  /** Sends a command with an Idempotency-Key that other users also choose, and retries it. It must count once. */
  async #add(
    partition: number,
    command: WordCommand & { readonly why: string },
    number: number,
  ): Promise<void> {
    const { word, why } = command
    const asked = { key: String(Math.floor(number / USERS)), requestHash: '' }
    const user = `user ${number % USERS}`
    for (let time = 0; time < ASKED_MAX; time++) {
      const reply = await this.hostOf(partition).submit(word, command, null, asked, undefined, user)
      if (!('refused' in reply)) return this.oracle.answered(partition, why)
      await new Promise<void>((resolve) => this.clock.setTimer(this.chance.below(1_000), resolve))
    }
  }

  write(source: SourcePartition): void {
    const word = this.chance.pick(WORDS)
    const name = `record ${this.#nextName++}${word.startsWith('-') ? '-' : ''}`
    source.write(name, word, this.climate.withTransactions)
  }
}
