import { createBackup } from '../../../src/backup/create-backup.ts'
import { KafkaClusterSource } from '../../../src/backup/kafka-cluster-source.ts'
import { planPrune } from '../../../src/backup/prune.ts'
import type { Repository } from '../../../src/backup/repository/repository.ts'
import { restoreBackup } from '../../../src/backup/restore/restore.ts'
import { verifyRepository } from '../../../src/backup/verify-repository.ts'
import { erasureOf } from '../../../src/broker/erasure/stored-erasure.ts'
import type { Broker } from '../../../src/broker/startup/broker.ts'
import type { BackupReport } from '../../../src/model/broker/cluster-snapshot.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { releaseRetention } from '../../support/fixtures/retention-hold.ts'
import type { BrokerHost } from '../cluster/broker-host.ts'
import { Violation } from '../cluster/violation.ts'
import { applyRetention, runArchiveCheck } from './checks.ts'
import type { ErasureModel, Timeline } from './model.ts'
import { deleteRecords, fixArchive, restart } from './operations.ts'
import { type BackupModel, type Backups, diskFrom, type Site } from './site.ts'

/** The means to run commands against one cluster. */
export type Terminal = Pick<Site, 'process' | 'log' | 'onBroker' | 'withCluster' | 'nullIfFailed'>

/** Runs `backup create`. Resolves to the backup, or to null if the command fails. */
export async function runBackup(
  site: Terminal,
  repository: Repository,
  bytesPerSecond: number | null = null,
) {
  const environment = site.process
  const call = async <Result>(work: (snapshots: Broker['clusterSnapshots']) => Promise<Result>) => {
    const result = await site.onBroker(
      async ({ clusterSnapshots }) => [await work(clusterSnapshots)] as const,
    )
    if (result === null) throw new Error('no broker responded')
    return result[0]
  }
  const lock = await repository.store.lock('operator', 0, () => {})
  site.log('back up')
  const backup = await site
    .withCluster((cluster) => {
      const source = new KafkaClusterSource(cluster, {
        async takeSnapshot(isPartial) {
          const snapshot = await call((snapshots) => snapshots.take({ isPartial }))
          if ('partitions' in snapshot && 'clusterId' in snapshot) return snapshot
          throw new Error(`no snapshot: ${JSON.stringify(snapshot)}`)
        },
        setHold: (id, isHeld) => call((snapshots) => snapshots.setHold(id, isHeld)),
        checksums: (ranges) => call((snapshots) => snapshots.checksums(ranges)),
      })
      const onCommitted = async (notice: Omit<BackupReport, 'intervalMs'>) => {
        const report = { ...notice, intervalMs: null }
        await site.onBroker(({ clusterSnapshots }) => clusterSnapshots.reportBackup(report))
      }
      return createBackup({
        repository,
        lock,
        source,
        environment,
        bytesPerSecond,
        isPartial: false,
        onCommitted,
      })
    })
    .catch(site.nullIfFailed)
  await lock.release()
  return backup
}

export async function backUp(site: Site, bytesPerSecond: number | null = null): Promise<void> {
  const { model } = site
  const { repository, all } = site.backups.at(-1)!
  // The time of a backup identifies it.
  await site.process.sleep(2)
  const backup = await runBackup(site, repository, bytesPerSecond)
  if (backup === null) return
  applyRetention(site)
  const { sequence, takenAtMs, clusterId } = backup
  all.push({
    sequence,
    takenAtMs,
    clusterId,
    timeline: model.capture(),
    branch: model.branch,
    isPruned: false,
  })
  site.log(`took backup ${sequence} at ${takenAtMs}`)
}

export async function prune(site: Site): Promise<void> {
  const { repository, all } = site.backups.at(-1)!
  const policy = {
    last: site.pick([0, 1, 2]),
    withinMs: site.pick([0, 20_000]),
    hourly: 48,
    daily: 30,
    weekly: 0,
    monthly: 12,
  }
  const { expired: pruned } = await planPrune(repository, policy, site.nowMs)
  site.log(`prune the backups [${pruned.map(({ sequence }) => sequence)}]`)
  await repository.delete(pruned, () => true)
  for (const backup of all) backup.isPruned ||= pruned.some(({ sequence }) => sequence === backup.sequence)
  const { errors } = await verifyRepository(repository, false)
  if (errors.length > 0) throw new Violation(`a pruned repository is damaged: ${errors[0]}`)
}

/** Returns the requests that a restore or a recovery from `backup` must apply: those of that backup and all later ones. */
export function erasuresSince({ all }: Backups, backup: BackupModel): ErasureModel[] {
  const later = all.filter(({ sequence }) => sequence >= backup.sequence)
  return [...new Map(later.flatMap(({ timeline }) => timeline.erasures).map((one) => [one.id, one])).values()]
}

/** Loses all disks, and follows "Recover from the loss of all disks" with any backup. The adoption is another operation. */
export async function restore(site: Site): Promise<void> {
  const { simulation, model } = site
  const backups = site.backups.at(-1)!
  const { repository } = backups
  const kept = backups.all.filter(({ isPruned }) => !isPruned)
  const chosen = site.chance(0.6) ? kept.at(-1)! : site.pick(kept)
  await fixArchive(site)
  await site.endFaults()
  site.log(`lose all disks, and restore backup ${chosen.sequence}`)
  for (const host of simulation.hosts) host.kill()
  const headers = (await repository.listHeaders()).filter(({ sequence }) => sequence === chosen.sequence)
  const [first] = simulation.hosts
  replaceDisks(simulation.hosts, new MemoryFileSystem())
  await restoreBackup({
    store: repository.store,
    backup: (await repository.read(headers))[0]!,
    nodeId: first!.nodeId!,
    path: '/data',
    fileSystem: first!.disk,
    environment: site.process,
    logger: simulation.events.loggerOf('restore'),
  })
  const { timeline } = chosen
  const topicIds = [...timeline.deletedTopicIds, ...Array.from(timeline.topics.values(), ({ id }) => id)]
  const repeated = erasuresSince(backups, chosen)
    .filter(({ id }) => !timeline.erasures.some((known) => known.id === id))
    .map(({ id, values }) => ({
      id: `restored ${id}`,
      values: values.filter((value) => topicIds.includes(model.written.get(value)!.topicId)),
    }))
  site.addRepository()
  site.snapshot = null
  site.needsAdoption = true
  await resume(site, { ...timeline, erasures: [...timeline.erasures, ...repeated] })
  await site.change('release retention', async () => (await site.onBroker(releaseRetention)) !== null)
}

/** Gives the first broker the disk of a restore or a standby. The others get empty disks, and join as new brokers. */
export function replaceDisks([first, ...others]: readonly BrokerHost[], disk: MemoryFileSystem): void {
  first!.disk = disk
  for (const host of others) Object.assign(host, { disk: new MemoryFileSystem(), nodeId: null })
}

export async function adopt(site: Site): Promise<void> {
  await site.change('adopt the archive', async () => {
    return (await site.onBroker(({ archive }) => archive.loaded!.admin.adopt(false))) !== null
  })
  site.needsAdoption = false
}

export async function snapshotDisks(site: Site): Promise<void> {
  await site.endFaults()
  site.log('take a snapshot of all disks')
  const disks = await site.readDisks()
  applyRetention(site)
  site.snapshot = { disks, timeline: site.model.capture() }
  // The brokers then start from the same files twice, so both histories have the same leader epochs.
  if (site.chance(0.7)) await restart(site)
}

export async function rollBack(site: Site): Promise<void> {
  const { disks, timeline } = site.snapshot!
  const { hosts } = site.simulation
  await fixArchive(site)
  await site.endFaults()
  site.log('roll all disks back to their snapshot')
  for (const host of hosts) host.kill()
  for (const [index, host] of hosts.entries()) host.disk = await diskFrom(disks[index]!)
  await resume(site, timeline)
}

/** Starts the brokers on an earlier state, and gives up the archived records that were removed since then. */
export async function resume(site: Site, timeline: Timeline): Promise<void> {
  applyRetention(site)
  const resumedMs = site.nowMs
  site.model.revert(timeline, resumedMs)
  site.backups.at(-1)!.branch = site.model.branch
  site.writer.expectLostBatches()
  for (const name of timeline.topics.keys()) site.client.invalidateMetadata(name)
  await site.endFaults()
  await noteReopenedErasures(site, timeline, resumedMs)
  if (site.expired.size > 0) await giveUpExpiredRecords(site)
}

/** In a discarded history, an open request erases every record with its keys (erasure-copies.md, "The archive"). */
async function noteReopenedErasures(site: Site, { erasures }: Timeline, resumedMs: number): Promise<void> {
  const { written } = site.model
  for (const { id, values } of erasures) {
    const { image } = (await site.brokers[0]!.erasures.load()).context.metadata
    if ((erasureOf(image, id)?.completion?.completedMs ?? resumedMs) < resumedMs) continue
    const erasedKey = written.get(values[0] ?? '')?.key
    for (const { key, value } of written.values()) if (key === erasedKey) site.erasableInRecovery.add(value)
  }
}

/** Applies the last remedy of the guide to the ranges whose objects an earlier timeline has rightly removed. */
export async function giveUpExpiredRecords(site: Site): Promise<void> {
  for (const topic of site.model.timeline.topics.values())
    for (const partition of topic.partitions) {
      const last = partition.records.findLast(({ value }) => site.expired.has(value))
      if (last !== undefined && topic.isTiered) site.model.release(partition, last.offset! + 1, site.nowMs)
    }
  await site.eventually(async () => {
    const report = await runArchiveCheck(site, false)
    if (report === null) return 'archive check cannot complete'
    for (const { kind, topic: name, partition: index, startOffset, endOffset } of report.damaged) {
      const topic = site.model.timeline.topics.get(name)
      if (kind !== 'missing' || topic === undefined) continue
      const isNeeded = ({ offset }: { offset: number | null }) =>
        startOffset <= offset! && offset! < endOffset
      if (!site.model.required(topic, topic.partitions[index]!).some(isNeeded))
        await deleteRecords(site, topic, index, endOffset)
    }
    return null
  })
}
