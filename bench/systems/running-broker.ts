import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { run } from '../../test/support/runtime/child-process.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { renewHeldMemory } from '../memory-ballast.ts'
import { cpuSeconds, residentBytes } from '../process-stats.ts'
import type { Contender, Peer, TlsListener } from './broker-under-test.ts'

const MIB = 1024 * 1024
const CREATE_TIMEOUT_MS = 60_000
/**
 * Maximum number of partitions created per request. Millrace and Kafka both limit a request to 10,000
 * metadata records.
 */
const PARTITIONS_PER_REQUEST = 5_000
const DELETE_TIMEOUT_MS = 60_000
const POLL_INTERVAL_MS = 50
const SYNC_MS = 120_000

/** Delete files promptly on both brokers, to free disk space for the next run. */
const SETTINGS = { 'log.segment.delete.delay.ms': '500' }
/** Kafka only: shortens the delay before the first log cleanup. */
const KAFKA_SETTINGS = { 'log.initial.task.delay.ms': '500' }

/** A broker under test and its temporary data directory. */
export class RunningPeer {
  readonly contender: Contender
  readonly directory: string
  #peer: Peer | null

  private constructor(contender: Contender, directory: string, peer: Peer) {
    this.contender = contender
    this.directory = directory
    this.#peer = peer
  }

  /** Starts on an empty directory under `parent`. */
  static async start(
    contender: Contender,
    parent: string,
    settings: Readonly<Record<string, string>> = {},
    encrypted?: TlsListener,
  ): Promise<RunningPeer> {
    const directory = join(parent, uniqueName('data'))
    await mkdir(directory, { recursive: true })
    const peer = await contender.start({
      dataDirectory: directory,
      settings: settingsOf(contender, settings),
      encrypted,
    })
    return new RunningPeer(contender, directory, peer)
  }

  get bootstrap(): string {
    return this.#running.bootstrap
  }

  get port(): number {
    return this.#running.port
  }

  get pid(): number {
    return this.#running.pid
  }

  /** Returns the broker's total user and system CPU time. */
  cpuSeconds(): number {
    return cpuSeconds(this.pid)
  }

  residentMib(): number {
    return residentBytes(this.pid) / MIB
  }

  /** Creates a topic and resolves when its partitions have leaders. */
  async createTopic(
    topic: string,
    partitions: number,
    configs: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    const admin = this.#admin()
    await admin.connect()
    try {
      const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
      const timeout = CREATE_TIMEOUT_MS
      const numPartitions = Math.min(partitions, PARTITIONS_PER_REQUEST)
      const topics = [{ topic, numPartitions, replicationFactor: 1, configEntries }]
      await admin.createTopics({ waitForLeaders: true, timeout, topics })
      for (let count = numPartitions; count < partitions; ) {
        count = Math.min(partitions, count + PARTITIONS_PER_REQUEST)
        await admin.createPartitions({ timeout, topicPartitions: [{ topic, count }] })
      }
    } finally {
      await admin.disconnect()
    }
  }

  /** Deletes a topic, waits until its files are removed, and flushes dirty pages. */
  async deleteTopic(topic: string): Promise<void> {
    const admin = this.#admin()
    await admin.connect()
    try {
      await admin.deleteTopics({ topics: [topic] })
    } finally {
      await admin.disconnect()
    }
    const deadlineMs = performance.now() + DELETE_TIMEOUT_MS
    while ((await this.partitionDirectories(topic)).length > 0) {
      if (performance.now() > deadlineMs)
        throw new Error(`${this.contender.name} did not remove the files of deleted topic ${topic}`)
      await sleep(POLL_INTERVAL_MS)
    }
    await settleDisk()
  }

  /** The directories that hold the partitions of a topic. */
  async partitionDirectories(topic: string): Promise<string[]> {
    const data = join(this.directory, 'data')
    const names = await readdir(data)
    return names.filter((name) => name.startsWith(`${topic}-`)).map((name) => join(data, name))
  }

  /** Sends SIGTERM and keeps the data for a restart. */
  async stop(): Promise<void> {
    await this.#peer?.stop()
    this.#peer = null
  }

  /** Sends SIGKILL and keeps the data for a restart. */
  async kill(): Promise<void> {
    await this.#peer?.kill()
    this.#peer = null
  }

  /** Starts again on the same data. */
  async restart(port: number, settings: Readonly<Record<string, string>> = {}): Promise<void> {
    this.#peer = await this.contender.start({
      dataDirectory: this.directory,
      port,
      settings: settingsOf(this.contender, settings),
    })
  }

  /** Kills the broker if it is running, and deletes its data. */
  async remove(): Promise<void> {
    await this.kill()
    await rm(this.directory, { recursive: true, force: true })
  }

  get #running(): Peer {
    if (this.#peer === null) throw new Error(`${this.contender.name} is not running`)
    return this.#peer
  }

  #admin(): ReturnType<Kafka['admin']> {
    const requestTimeout = 2 * CREATE_TIMEOUT_MS
    return new Kafka({ brokers: [this.bootstrap], logLevel: logLevel.NOTHING, requestTimeout }).admin()
  }
}

function settingsOf(
  { name }: Contender,
  overrides: Readonly<Record<string, string>>,
): Record<string, string> {
  return { ...SETTINGS, ...(name.startsWith('Kafka') && KAFKA_SETTINGS), ...overrides }
}

/** Flushes dirty pages, so that writeback does not disturb the next measurement. */
export async function settleDisk(): Promise<void> {
  await run('sync', [], { timeoutMs: SYNC_MS })
  await renewHeldMemory()
}
