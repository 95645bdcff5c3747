import { Repository } from '../../../src/backup/repository/repository.ts'
import { AssertionError } from '../../../src/base/assert.ts'
import { withTimeout } from '../../../src/base/timing.ts'
import type { Broker } from '../../../src/broker/startup/broker.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { CLI_CLIENT_ID } from '../../../src/model/broker/link.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { isRecordObject } from '../../support/fakes/faulty-store.ts'
import type { BrokerHost } from '../cluster/broker-host.ts'
import type { SimulatedProcess } from '../cluster/clock.ts'
import type { ClusterClient } from '../cluster/cluster-client.ts'
import type { ClusterSimulation } from '../cluster/cluster-simulation.ts'
import { unhealthyReason } from '../cluster/cluster-state.ts'
import { IdempotentWriter } from '../cluster/producers.ts'
import { openSimulatedConnection } from '../cluster/simulated-connection.ts'
import type { SimulatedBucket } from '../cluster/tiered/simulated-bucket.ts'
import { TransactionalProducer } from '../cluster/transactional-producer.ts'
import { Violation } from '../cluster/violation.ts'
import { Model, type Timeline, valuesIn } from './model.ts'

const POLL_MS = 500
const CALL_MS_MAX = 20_000
/** Covers the longest backoff of uploads and of erasure, and the interval between two listings of a partition. */
const SETTLE_MS_MAX = 150_000
/** After this time, a request that got no response can no longer take effect. */
const LATE_REQUEST_MS = 6_000

/** A backup, and the cluster as it was then. */
export interface BackupModel {
  readonly sequence: number
  readonly takenAtMs: number
  readonly timeline: Timeline
  readonly branch: number
  readonly clusterId: string
  isPruned: boolean
}

/** The repository of one cluster, with all backups that it has ever had. */
export interface Backups {
  readonly repository: Repository
  readonly all: BackupModel[]
  /** The last `Model.branch` in which the cluster has run. */
  branch: number
}

/** The files of a disk by path. A directory has no content. */
type DiskImage = ReadonlyMap<string, Buffer | null>

/** Everything that an operator works with: the brokers, their bucket, the backups and the disk snapshots. */
export class Site {
  readonly simulation: ClusterSimulation
  readonly model = new Model()
  readonly bucket: SimulatedBucket
  readonly client: ClusterClient
  readonly process: SimulatedProcess
  readonly deleteDelayMs: number
  /** The last one belongs to the current cluster, and the others to the lost ones. */
  readonly backups: Backups[] = []
  snapshot: { readonly disks: readonly DiskImage[]; readonly timeline: Timeline } | null = null
  /** The objects that the operator has removed from the bucket, by key. */
  readonly removed = new Map<string, Buffer>()
  /** The contents that the operator has put back. No erasure can know about them in advance. */
  readonly putBack = new WeakSet<Buffer>()
  /** The values that a recovery can leave out for a request that did not cover them when it was made. */
  readonly erasableInRecovery = new Set<string>()
  /** The values in the objects that brokers have deleted. */
  readonly expired = new Set<string>()
  /** By deleted topic's ID, when the deletion was requested. */
  readonly deletedMs = new Map<string, number>()
  /** Whether the cluster was restored, and has not adopted the archive. */
  needsAdoption = false
  /** How far the producers' timestamps lag behind. It only falls, so that a run can have weeks of records. */
  lagMs = 0
  /** Both producers outlive restores and rollbacks. */
  readonly writer: IdempotentWriter
  readonly transactions: TransactionalProducer
  /** Ends the faults that are in progress. */
  readonly undos = new Set<() => void>()

  constructor(simulation: ClusterSimulation, deleteDelayMs: number) {
    this.simulation = simulation
    this.bucket = simulation.bucket!
    this.client = simulation.admin
    this.process = simulation.admin.process as SimulatedProcess
    this.deleteDelayMs = deleteDelayMs
    this.addRepository()
    this.writer = new IdempotentWriter(this.client)
    this.transactions = new TransactionalProducer(this.client, 'lifecycle', this.chance(0.5) ? 1 : 2)
  }

  get nowMs(): number {
    return this.process.wallMs()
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

  addRepository(): void {
    this.backups.push({ repository: newRepository(this.process), all: [], branch: this.model.branch })
  }

  /** Polls until `pendingReason` resolves to null. @throws Violation with its last result if that takes too long */
  async eventually(pendingReason: () => Promise<string | null>, msMax = SETTLE_MS_MAX): Promise<void> {
    for (const endMs = this.nowMs + msMax; ; await this.process.sleep(POLL_MS)) {
      const reason = await pendingReason()
      if (reason === null) return
      if (this.nowMs > endMs) throw new Violation(reason)
    }
  }

  /** Ends all injected faults, and waits for all replicas. The operator's own mistakes stay. */
  async endFaults(): Promise<void> {
    const { simulation } = this
    simulation.isInjectingFaults = false
    for (const undo of this.undos) if (this.undos.delete(undo)) undo()
    simulation.restore()
    const names = simulation.hosts.map(({ name }) => name)
    await this.eventually(async () => {
      const stopped = simulation.hosts.find(({ broker }) => broker === null)
      if (stopped?.state === 'down') stopped.start()
      if (stopped !== undefined) return `${stopped.name} does not start`
      // A replica that cannot reach the archive does not catch up if that would delete its records.
      const isDamaged = this.removed.size > 0 || (this.model.branch > 0 && this.expired.size > 0)
      return simulation.otherBuckets.size > 0 || isDamaged ? null : unhealthyReason(this.client, names)
    })
  }

  /** Repeats a change until it is confirmed. No earlier attempt can take effect after a later operation. */
  async change(description: string, attempt: () => Promise<boolean>): Promise<void> {
    this.log(description)
    if (await attempt()) return
    await this.endFaults()
    await this.process.sleep(LATE_REQUEST_MS)
    await this.eventually(async () => ((await attempt()) ? null : `cannot ${description}`))
  }

  /** The running brokers that have the right archive. */
  get brokers(): Broker[] {
    const { hosts, otherBuckets } = this.simulation
    return hosts.flatMap((host) => (otherBuckets.has(host) ? [] : (host.broker ?? [])))
  }

  /** Runs an HTTP handler's work on a broker. Resolves to null if that fails, or the broker stops meanwhile. */
  async onBroker<Result>(
    work: (broker: Broker) => Promise<Result>,
    avoided?: BrokerHost,
  ): Promise<Result | null> {
    const broker = this.pick(this.brokers.filter((one) => one !== avoided?.broker)) as Broker | undefined
    if (broker === undefined) return null
    return withTimeout(this.process, CALL_MS_MAX, work(broker), null).catch(this.nullIfFailed)
  }

  /** A rejection handler for commands, which may fail. Rethrows the errors that show a bug. */
  readonly nullIfFailed = (error: unknown): null => {
    if ([Violation, AssertionError, TypeError, RangeError].some((type) => error instanceof type)) throw error
    this.log(`the command failed: ${(error as Error).message}`)
    return null
  }

  /** Runs a command with the production Kafka client. */
  async withCluster<Result>(command: (cluster: Cluster) => Promise<Result>): Promise<Result> {
    const { hosts, network } = this.simulation
    const { listen, connect } = network.at('admin')
    const machineOf = (name: string) => hosts.find(({ hostName }) => hostName === name)!.name
    const resolving = {
      listen,
      connect: (host: string, port: number, ms: number) => connect(machineOf(host), port, ms),
    }
    const cluster = await Cluster.open({
      bootstrap: hosts.map(({ hostName }) => ({ host: hostName, port: 9092 })),
      environment: this.process,
      clientId: CLI_CLIENT_ID,
      open: (options) => openSimulatedConnection(resolving, options),
    })
    return command(cluster).finally(() => cluster.close())
  }

  /** Returns the objects with records in the bucket that a host uses. Default: the cluster's bucket. */
  objectsOf(host?: BrokerHost): [key: string, bytes: Buffer][] {
    const { objects } = (host && this.simulation.otherBuckets.get(host)) ?? this.bucket
    return [...objects].filter(([key]) => isRecordObject(key))
  }

  /** Returns whether the operator has put this content back, or the content from which an erasure made it. */
  wasPutBack(bytes: Buffer | undefined): boolean {
    return (
      bytes !== undefined &&
      (this.putBack.has(bytes) || this.wasPutBack(this.bucket.previousVersions.get(bytes)))
    )
  }

  /** Returns the values in the objects whose keys start with `prefix`. */
  archivedValues(prefix = '', host?: BrokerHost): Set<string> {
    return valuesIn(this.objectsOf(host).flatMap(([key, bytes]) => (key.startsWith(prefix) ? [bytes] : [])))
  }

  /** Copies the disks of all brokers at one instant. */
  async readDisks(): Promise<DiskImage[]> {
    // No broker has work in progress at the start of a timer, and reads take no simulated time.
    await this.process.sleep(0)
    const images: DiskImage[] = []
    for (const { disk } of this.simulation.hosts) images.push(await imageOf(disk))
    return images
  }
}

export function newRepository(process: SimulatedProcess): Repository {
  return new Repository(new DirectoryStore('/backups', new MemoryFileSystem(), process))
}

/** Returns the files of a data directory. */
export async function imageOf(disk: MemoryFileSystem): Promise<DiskImage> {
  const image = new Map<string, Buffer | null>()
  for (const paths = ['/data']; paths.length > 0; ) {
    const path = paths.shift()!
    const stat = await disk.stat(path)
    if (stat !== null) image.set(path, stat.isDirectory ? null : disk.peek(path))
    if (stat?.isDirectory) paths.push(...(await disk.list(path)).map((name) => `${path}/${name}`))
  }
  return image
}

/** Returns a new disk with the files of an image. */
export async function diskFrom(image: DiskImage): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem()
  for (const [path, bytes] of image)
    if (bytes === null) await disk.makeDirectory(path)
    else disk.poke(path, 0, bytes)
  for (const [path, bytes] of [['/', null] as const, ...image])
    if (bytes === null) await disk.syncDirectory(path)
  return disk
}
