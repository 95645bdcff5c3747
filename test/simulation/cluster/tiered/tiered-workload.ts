import { expiryMs } from '../../../../src/base/environment.ts'
import { uuidToString } from '../../../../src/base/uuid.ts'
import {
  archiveStateNames,
  archiveStateOf,
  tieredPartitionsOf,
} from '../../../../src/broker/archive/archive-state.ts'
import { checkArchive, findUnaccountedObjects } from '../../../../src/broker/archive/check-archive.ts'
import { ERROR_CODES } from '../../../../src/protocol/error-codes.ts'
import type { BrokerHost } from '../broker-host.ts'
import type { ClusterClient } from '../cluster-client.ts'
import type { ClusterSimulation } from '../cluster-simulation.ts'
import { EARLIEST, fetchOnce, offsetOf, readPartition, UNCOMMITTED, watchOffsets } from '../consumers.ts'
import { PartitionHistory } from '../partition-history.ts'
import { IdempotentWriter, recordOf, type Target } from '../producers.ts'
import type { OpenReplicas } from '../replica-inspector.ts'
import { Violation } from '../violation.ts'

const EXPIRING_TOPIC = 'expiring'
const RETAINED_RECORDS = 10
/** The size of a batch of the expiring topic is at most this. */
const BATCH_BYTES_MAX = 100
const PAUSE_MS_MAX = 1_500
const POLL_MS = 1_000
/** Covers the longest backoff of uploads, the interval between listings, and the delay of deletions. */
const SETTLE_MS_MAX = 90_000

/**
 * The clients and the final check of a run with tiered topics. Readers start at random offsets, and a writer fills a
 * topic whose `retention.bytes` removes archived records.
 */
export class TieredWorkload {
  readonly #simulation: ClusterSimulation
  readonly #expiring: Target = {
    topic: EXPIRING_TOPIC,
    partition: 0,
    history: new PartitionHistory(`${EXPIRING_TOPIC}-0`),
  }
  /** The folders of deleted topics that a controller has started to empty. */
  readonly #purgedFolders = new Set<string>()
  /** Uploads that took longer than `remote.delete.delay.ms`. Only an operator can remove them. */
  readonly #lateKeys = new Set<string>()
  readonly #writing: Promise<void>

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
    simulation.bucket!.onEffect = (host, operation, key) => {
      if (operation === 'scan' && isOfDeletedTopic(host, key)) this.#purgedFolders.add(key)
      if (operation === 'put' && this.#purgedFolders.has(key.slice(0, key.lastIndexOf('/') + 1)))
        this.#lateKeys.add(key)
    }
    this.#writing = this.#write(simulation.newClient('expiring-writer'))
    simulation.spawn(this.#writing)
    const isFinished = () => simulation.isFinished
    simulation.spawn(watchOffsets(simulation.newClient('expiring-watcher'), this.#expiring, isFinished))
    for (const target of [...simulation.targets, this.#expiring])
      simulation.spawn(this.#reread(simulation.newClient(`rereader-${target.history.name}`), target))
  }

  async #write(client: ClusterClient): Promise<void> {
    const configs = { 'retention.bytes': `${RETAINED_RECORDS * BATCH_BYTES_MAX}` }
    await this.#simulation.ensureTopic(client, EXPIRING_TOPIC, configs, 1)
    const writer = new IdempotentWriter(client)
    const { history } = this.#expiring
    for (let number = 0; !this.#simulation.isFinished; number++) {
      history.deletedBefore(history.endSeen + 1 - RETAINED_RECORDS)
      const value = `expiring:${number}`
      history.acknowledged(await writer.write(this.#expiring, [recordOf(client, value)]), value)
      await client.process.sleep(client.process.random() * PAUSE_MS_MAX)
    }
  }

  /** Neither a fetch nor a lookup of the first offset may skip a record that was not deleted. */
  async #reread(client: ClusterClient, target: Target): Promise<void> {
    const { process } = client
    const { topic, history } = target
    while (!this.#simulation.isFinished) {
      await process.sleep(process.random() * PAUSE_MS_MAX)
      if (history.endSeen === 0) continue
      const first = await offsetOf(client, target, process.random() < 0.5 ? EARLIEST : 0)
      if (first !== null) history.read(0, first, [])
      const from = Math.min(history.startOffset, history.endSeen - 1)
      const offset = from + Math.floor(process.random() * (history.endSeen - from))
      const result = await fetchOnce(client, target, offset, UNCOMMITTED, PAUSE_MS_MAX)
      if (result?.errorCode === 0) history.read(offset, result.nextOffset, result.records)
      else client.invalidateMetadata(topic)
      if (result?.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE) history.outOfRange(offset)
    }
  }

  /**
   * Waits until the restored cluster has archived all records and removed all expired objects. The archive must then
   * be complete, and hold nothing else. @throws Violation
   */
  async finish(replicas: OpenReplicas): Promise<void> {
    const simulation = this.#simulation
    const client = simulation.newClient('archive-checker')
    const { history } = this.#expiring
    let reason: string | null = null
    const settle = async (): Promise<void> => {
      await this.#writing
      for (;;) {
        const found = await readPartition(client, this.#expiring, UNCOMMITTED)
        if (found !== null) history.checkFinal(found.records, found.endOffset)
        reason = found === null ? `${history.name} is unreadable` : this.#pendingWork(replicas)
        if (reason === null) return
        await client.process.sleep(POLL_MS)
      }
    }
    // Nothing expires while the clocks disagree.
    for (const { process } of simulation.hosts) process.wallAheadMs = 0
    await simulation.within(SETTLE_MS_MAX, () => `settling the archive (${reason})`, settle())
    await simulation.within(SETTLE_MS_MAX, 'checking the archive', this.#check(replicas))
  }

  #pendingWork(replicas: OpenReplicas): string | null {
    const { metadata } = this.#simulation.hosts[0]!.broker!.archive.loaded!.context
    const live = [...tieredPartitionsOf(metadata.image)]
    for (const name of archiveStateNames(metadata.image)) {
      const { topic, startOffset, deletions } = archiveStateOf(metadata.image, name)!
      const last = deletions.at(-1) ?? { kind: 'removed', offset: 0 }
      if (last.kind === 'waiting' && this.#isHeldBack(last.sinceMs)) continue
      if (!live.some((partition) => partition.name === name)) return `a deleted topic ${topic} has objects`
      if (last.offset < startOffset || last.kind === 'waiting')
        return `${topic} has objects below ${startOffset}`
    }
    for (const { topic, partition, history } of [...this.#simulation.targets, this.#expiring]) {
      const leader = leaderOf(replicas, topic, partition)
      if (leader === undefined || leader.log.startOffset < history.endSeen)
        return `${history.name} is not archived: ${JSON.stringify(leader?.archive?.status)}`
      if (leader.startOffsetAfterRetention(0) > leader.startOffset) return `${history.name} is too large`
    }
    return null
  }

  /** Whether a clock step postpones a deletion that was recorded at `atMs` beyond the end of the run (ADR 38, 75). */
  #isHeldBack(atMs: number): boolean {
    const { hosts, hasClockJumped } = this.#simulation
    const controller = hosts
      .map(({ broker }) => broker!.archive.loaded!.context)
      .find(({ metadata }) => metadata.isActiveController)
    const nowMs = controller ? expiryMs(controller.environment) : 0
    return hasClockJumped && nowMs > 0 && atMs > nowMs + SETTLE_MS_MAX
  }

  async #check(replicas: OpenReplicas): Promise<void> {
    const { hosts, bucket, counts } = this.#simulation
    const { metadata, store } = hosts[0]!.broker!.archive.loaded!.context
    const damages = checkArchive(store, metadata.image, {
      endOffsetOf: ({ name }, partition) => leaderOf(replicas, name, partition)?.log.startOffset ?? null,
      readsBlocks: true,
    })
    if (!counts.has('archive: a block is downloaded')) throw new Violation('no client has read the archive')
    for await (const damage of damages)
      throw new Violation(`the archive is damaged: ${JSON.stringify(damage)}`)
    for await (const { prefix } of findUnaccountedObjects(
      store,
      metadata.image.clusterId,
      async () => metadata.image,
    ))
      for (const key of bucket!.objects.keys()) {
        if (!key.startsWith(prefix)) continue
        if (!this.#lateKeys.has(key) && !bucket!.restoredKeys.has(key))
          throw new Violation(`the object ${key} is unaccounted for`)
        this.#simulation.countEvent('archive: an object arrives after its folder was removed')
      }
  }
}

function leaderOf(replicas: OpenReplicas, topic: string, index: number) {
  return replicas.of(topic, index).find(({ partition }) => partition.replica.isReadyLeader)?.partition
}

function isOfDeletedTopic({ broker }: BrokerHost, folder: string): boolean {
  const topics = broker?.archive.loaded?.context.metadata.image.topicsById
  return topics !== undefined && ![...topics.keys()].some((id) => folder.includes(uuidToString(id)))
}
