import { ANONYMOUS } from '../../src/base/access.ts'
import { assert } from '../../src/base/assert.ts'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { type AdminApi, createAdminHandlers } from '../../src/broker/api/admin/handlers.ts'
import type { AdminPorts, Elections, LogDirectory } from '../../src/broker/api/admin/ports.ts'
import type { MetadataChange } from '../../src/broker/metadata/metadata-image.ts'
import { MetadataNode } from '../../src/broker/metadata/metadata-node.ts'
import type { ConnectionInfo, Handler } from '../../src/broker/net/handler.ts'
import { ClientQuotas } from '../../src/broker/net/quotas/client-quotas.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import {
  type ApiName,
  type IncomingResponseOf,
  type OutgoingRequestOf,
  ServedApis,
} from '../../src/protocol/api.ts'
import { MemoryMachineLog } from './memory-machine-log.ts'
import { DIRECTORY_ID } from './metadata-rig.ts'
import { throughCodecs } from './through-codecs.ts'

export const CLUSTER_ID = 'Kb5cQ0VTT0Km2PXJXdf0-A'

/** A test rig of the admin handlers: they work on a metadata log in memory, asked through the codecs of each version. */
export class AdminRig {
  readonly environment = new ManualEnvironment()
  readonly log: MemoryMachineLog
  readonly changes: MetadataChange[] = []
  readonly metadata: MetadataNode
  readonly partitions = new FakePartitions()
  readonly elections = new FakeElections()
  readonly logDirectory = new FakeLogDirectory()
  /** The APIs that the broker says it serves. */
  served: readonly ApiName[] = ['Metadata', 'ApiVersions', 'Produce', 'Fetch']
  readonly connection: ConnectionInfo
  readonly #handlers

  private constructor(settings: Record<string, string>, log: MemoryMachineLog) {
    this.log = log
    const options = BrokerOptions.from(settings)
    const { environment } = this
    this.metadata = new MetadataNode({
      clusterId: CLUSTER_ID,
      directoryId: DIRECTORY_ID,
      options,
      environment,
      logger: silentLogger,
      elsewhere: null,
    })
    this.metadata.subscribe((change) => this.changes.push(change))
    const ports: AdminPorts = {
      metadata: this.metadata,
      options,
      partitions: this.partitions,
      elections: this.elections,
      environment,
      logDirectory: this.logDirectory,
      describeQuorum: async () => {
        const nowMs = environment.wallMs()
        const voter = { replica: '1', endOffset: 41, heardMs: nowMs, caughtUpMs: nowMs }
        return { leader: '1', leaderEpoch: 3, highWatermark: 40, voters: [voter], observers: [] }
      },
      checkHealth: async () => ({ isController: true, problems: [] }),
      advertised: () => new ServedApis(this.served).advertised,
      loggers: () => new Map([['root', 'INFO']]),
      certificatesFault: async () => null,
      prepareAlterations: async () => true,
      quotas: new ClientQuotas(
        this.metadata.image.clientQuotas,
        { savedSeconds: 11, windowSeconds: 1, savedMutationSeconds: 11 },
        environment,
      ),
      resolveHost: async (name) => {
        if (name === 'nowhere') throw new Error('there is no such host')
        return [name]
      },
    }
    this.#handlers = createAdminHandlers(ports)
    this.connection = {
      id: 1,
      clientHost: '127.0.0.1',
      clientPort: 50000,
      localHost: '127.0.0.1',
      localPort: 9092,
      listenerName: 'PLAINTEXT',
      principal: ANONYMOUS,
      isByToken: false,
      clientSoftwareName: 'unknown',
      clientSoftwareVersion: 'unknown',
      closed: false,
      onClose: () => () => {},
    }
  }

  static async start(
    settings: Record<string, string> = {},
    log: MemoryMachineLog = new MemoryMachineLog(),
  ): Promise<AdminRig> {
    const rig = new AdminRig(settings, log)
    await rig.metadata.lead(log)
    await rig.metadata.register()
    return rig
  }

  /** The answer as a client of that version reads it. */
  async ask<Name extends AdminApi>(
    name: Name,
    apiVersion: number,
    request: OutgoingRequestOf<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    const handler = this.#handlers[name] as unknown as Handler<Name>
    return throughCodecs(handler, name, apiVersion, request, this.connection)
  }

  async create(name: string, partitionCount = 1, configs: Record<string, string> = {}): Promise<Uuid> {
    const { topics } = await this.ask(
      'CreateTopics',
      7,
      creation([
        {
          name,
          numPartitions: partitionCount,
          configs: Object.entries(configs).map(([option, value]) => ({ name: option, value })),
        },
      ]),
    )
    assert(topics[0]?.errorCode === 0, `${name} is created`)
    return topics[0].topicId
  }
}

type CreateTopicsRequest = OutgoingRequestOf<'CreateTopics'>

/** A CreateTopics request; what a topic does not say is one partition with one replica. */
export function creation(
  topics: readonly (Partial<CreateTopicsRequest['topics'][number]> & { readonly name: string })[],
  rest: { readonly timeoutMs?: number; readonly validateOnly?: boolean } = {},
): CreateTopicsRequest {
  return {
    topics: topics.map((topic) => ({
      numPartitions: 1,
      replicationFactor: 1,
      assignments: [],
      configs: [],
      ...topic,
    })),
    timeoutMs: 10_000,
    validateOnly: false,
    ...rest,
  }
}

/** Partitions that come up at once, unless they are held back or broken. */
class FakePartitions {
  epoch = 5
  isBroken = false
  /** Topics that were waited for, in order. */
  readonly asked: Uuid[] = []
  #gate: Promise<void> = Promise.resolve()
  #open: () => void = () => {}
  #isHeld = false

  async ready(topicId: Uuid): Promise<boolean> {
    this.asked.push(topicId)
    await this.#gate
    return !this.isBroken
  }

  leaderEpochOf(): number | null {
    return this.isBroken || this.#isHeld ? null : this.epoch
  }

  isDamaged(): boolean {
    return false
  }

  hold(): void {
    this.#isHeld = true
    this.#gate = new Promise((resolve) => {
      this.#open = resolve
    })
  }

  release(): void {
    this.#isHeld = false
    this.#open()
  }
}

/** Elections that end at once, all in the same way. */
class FakeElections implements Elections {
  failure: 'unavailable' | 'late' | null = null
  /** The partitions that leaders were elected for. */
  readonly asked: number[] = []

  async elect<Wanted extends { readonly index: number }>(partitions: readonly Wanted[]) {
    const { failure } = this
    this.asked.push(...partitions.map(({ index }) => index))
    return new Map(failure === null ? [] : partitions.map((partition) => [partition, failure] as const))
  }
}

/** A directory in which each partition that was named takes so many bytes. */
class FakeLogDirectory implements LogDirectory {
  readonly path = '/data'
  readonly sizes = new Map<string, number>()
  isBroken = false

  sizeOf(topic: string, index: number): number | null {
    return this.sizes.get(`${topic}-${index}`) ?? null
  }

  async space(): Promise<{ readonly totalBytes: number; readonly usableBytes: number } | null> {
    return this.isBroken ? null : { totalBytes: 1000, usableBytes: 600 }
  }

  hasFailed(): boolean {
    return this.isBroken
  }
}
