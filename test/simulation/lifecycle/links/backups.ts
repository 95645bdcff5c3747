import { recoverTopic } from '../../../../src/backup/recover/recover-topic.ts'
import type { Repository } from '../../../../src/backup/repository/repository.ts'
import { switchToStandby } from '../../../../src/backup/restore/planned-switch.ts'
import { restoreBackup } from '../../../../src/backup/restore/restore.ts'
import { followRepository, promoteStandby } from '../../../../src/backup/restore/standby.ts'
import { ArchiveStore } from '../../../../src/broker/archive/archive-store.ts'
import { deleteTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { releaseRetention } from '../../../support/fixtures/retention-hold.ts'
import type { SimulatedProcess } from '../../cluster/clock.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { replaceDisks, runBackup, type Terminal } from '../backup-operations.ts'
import { pairName } from '../feature-pairs.ts'
import { newRepository } from '../site.ts'
import { readLeader } from './checks.ts'
import type { Clients } from './clients.ts'
import { doneRequests, erase } from './erasure.ts'
import type { Entry } from './model.ts'
import { ignoring, setPaused, write } from './operations.ts'
import { isBug, type Pair, RECOVERED_PREFIX, type TopicModel } from './pair.ts'
import { attach, failLinkOver, fence, followNewSource, removeLink } from './switches.ts'

const BACKUP_INTERVAL_MS = 2_000
const SWITCH_MS_MAX = 90_000
const REPORT_WAIT_MS = 20_000

function terminalOf(pair: Pair, region: Region): Terminal {
  const log = (message: string) => pair.log(`${pair.roleOf(region)}: ${message}`)
  return {
    process: region.client.process as SimulatedProcess,
    log,
    async onBroker(work) {
      const result = await pair.attempt(pair.onBroker(region, work))
      return result instanceof Error ? null : result
    },
    withCluster: (command) => pair.simulation.withCluster(region, command),
    nullIfFailed(error) {
      if (isBug(error)) throw error
      log(`the command failed: ${(error as Error).message}`)
      return null
    },
  }
}

/** Resolves to a new repository with one backup of a cluster. */
async function backUp(pair: Pair, region: Region): Promise<Repository> {
  const terminal = terminalOf(pair, region)
  const repository = newRepository(terminal.process)
  await pair.eventually(async () => ((await runBackup(terminal, repository)) ? null : 'no backup succeeds'))
  return repository
}

/**
 * Replaces either cluster with a restore or with its standby, which can both lack recent records. Then follows "Restored
 * clusters" in docs/operations/link-failover.md.
 */
export async function replaceCluster(
  pair: Pair,
  clients: Clients,
  feature: 'recovery' | 'standby',
): Promise<void> {
  const region = pair.pick([pair.source, pair.mirror])
  const terminal = terminalOf(pair, region)
  await pair.endFaults()
  const repository = await backUp(pair, region)
  const target = {
    repository,
    path: '/data',
    fileSystem: new MemoryFileSystem(),
    nodeId: region.hosts[0]!.nodeId!,
    environment: terminal.process,
    logger: pair.simulation.events.loggerOf(feature),
    onLocked() {},
  }
  let resume = () => {}
  const moveOn = async () => {
    await write(pair, clients, pair.pick(pair.addresses))
    // The guide asks the operator to repeat a request that the source's backup lacks. The link repeats the mirror's.
    if (region === pair.mirror && pair.usesErasure && pair.chance(0.5)) await erase(pair)
    await pair.sleep(pair.pick([0, 7_000]))
    if (region === pair.source) resume = await clients.stop()
  }
  if (feature === 'standby') await takeOver(pair, region, target, moveOn)
  else {
    await moveOn()
    terminal.log('lose all disks, and restore the backup')
    for (const host of region.hosts) host.kill()
    await restoreBackup({ ...target, store: repository.store, backup: (await repository.latest())! })
  }
  if (region === pair.source) pair.isLinked = false
  replaceDisks(region.hosts, target.fileSystem)
  await pair.endFaults()
  for (const name of pair.topics.keys()) region.client.invalidateMetadata(name)
  await pair.persist('adopt the archive', () =>
    pair.onBroker(region, ({ archive }) => archive.loaded!.admin.adopt(false)),
  )
  if (feature === 'recovery')
    await pair.persist('release retention', () => pair.onBroker(region, releaseRetention))
  await (region === pair.source ? linkRestoredSource(pair, repository) : resumeRestoredMirror(pair))
  resume()
  pair.count(pairName('links', feature, pair.roleOf(region)))
}

/** Runs `backup schedule` and a follower during `moveOn`, and then `backup promote` or `backup failover`. */
async function takeOver(
  pair: Pair,
  region: Region,
  target: Omit<Parameters<typeof followRepository>[0], 'openRepository' | 'signal' | 'onPoll'> & {
    repository: Repository
    fileSystem: MemoryFileSystem
    onLocked(): void
  },
  moveOn: () => Promise<void>,
): Promise<void> {
  const terminal = terminalOf(pair, region)
  const { repository, fileSystem } = target
  const ended = new AbortController()
  const { signal } = ended
  const schedule = async () => {
    while (await pair.sleep(BACKUP_INTERVAL_MS).then(() => !signal.aborted))
      await runBackup(terminal, repository)
  }
  const following = followRepository({
    ...target,
    signal,
    openRepository: async () => repository,
    onPoll: async () => {},
  })
  const tasks = Promise.all([schedule(), following])
  await moveOn()
  await pair.sleep(BACKUP_INTERVAL_MS)
  if (pair.chance(0.5)) {
    // The command rejects a fence with --allow-links, and asks for this.
    if (region === pair.mirror && pair.isMirrorFenced) await fence(pair, region, false)
    terminal.log('switch to the standby')
    fileSystem.poke('/data/secrets.key', 0, region.hosts[0]!.disk.peek('/data/secrets.key'))
    await switchToStandby({
      ...target,
      primary: async (request) =>
        (await terminal.onBroker(({ writeFence }) => writeFence.runSwitchStep(request))) ?? {
          error: 'no response',
          isPermanent: false,
        },
      waitMs: SWITCH_MS_MAX,
      needsSecretsKey: true,
      signal,
      log: terminal.log,
    })
  } else {
    terminal.log('lose all brokers, and fail over to the standby')
    for (const host of region.hosts) host.kill()
    await promoteStandby({ ...target, isDrill: false, approve: async () => {} })
  }
  for (const host of region.hosts) host.kill()
  ended.abort()
  await tasks
}

async function resumeRestoredMirror(pair: Pair): Promise<void> {
  const { state } = await pair.persist('show the link', () => pair.status())
  if (state !== 'paused') throw new Violation(`the link of a restored cluster is ${state}`)
  // A restored cluster is not fenced.
  if (pair.isMirrorFenced) await fence(pair, pair.mirror, true)
  await setPaused(pair, false)
}

/** "A restored source has a new cluster ID, so a link stops reading it. Fail the link over, remove it, and add it again." */
async function linkRestoredSource(pair: Pair, repository: Repository): Promise<void> {
  for (const { topic, partition, endOffset } of (await repository.latest())!.partitions) {
    const model = pair.modelOf({ topic, partition })
    model.forkOffset = Math.min(model.forkOffset, endOffset)
  }
  await failLinkOver(pair)
  await removeLink(pair)
  await followNewSource(pair)
  await attach(pair)
}

/** Recovers a topic from a backup of its mirror. It must have the mirror's records, and no aborted or erased one. */
export async function recoverFromMirror(pair: Pair, { name, partitionCount }: TopicModel): Promise<void> {
  const { mirror } = pair
  const partitions = Array.from({ length: partitionCount }, (_, partition) => partition)
  const read = async (region: Region, topic: string) => {
    const records: Entry[] = []
    for (const partition of partitions)
      records.push(...(await readLeader(pair, region, { topic, partition })).records)
    return records.filter(({ value }) => value !== null)
  }
  await pair.endFaults()
  if (partitions.some((partition) => mirror.leader(name, partition) === undefined)) return
  const before = new Set((await read(mirror, name)).map(({ id }) => id))
  let done = doneRequests(pair, mirror)
  const repository = await backUp(pair, mirror)
  // Retention and compaction can have removed the others before the backup.
  const expected = (await read(mirror, name)).filter(({ id }) => before.has(id))
  // A fenced cluster rejects the recovered records.
  const region = pair.isMirrorFenced ? pair.source : mirror
  if (region === mirror) {
    if (pair.usesErasure && pair.chance(0.5)) await erase(pair).then(() => pair.sleep(REPORT_WAIT_MS))
    // A recovery applies the requests of the cluster that it writes to, also those that came after the backup.
    done = doneRequests(pair, mirror)
  }
  const erased = new Set(done.flatMap((id) => [...pair.erasures.get(id)!.values]))
  const target = await runRecovery(pair, region, repository, name)
  const recovered = (await read(region, target)).map(({ value }) => value!)
  await pair.kafka(region, `delete ${target}`, (cluster) =>
    deleteTopic(cluster, target).catch(ignoring('UNKNOWN_TOPIC_OR_PARTITION')),
  )
  for (const { id, value } of expected)
    if (!recovered.includes(value!) && !pair.erasable.has(id))
      throw new Violation(`the recovery from a mirror's backup lacks ${id}`)
  const written = partitions.flatMap((partition) => [
    ...pair.modelOf({ topic: name, partition }).written.values(),
  ])
  const aborted = new Set(written.flatMap(({ value, isAborted }) => (isAborted ? value! : [])))
  for (const [position, value] of recovered.entries()) {
    if (erased.has(value)) throw new Violation(`the recovery from a mirror's backup has the erased ${value}`)
    if (aborted.has(value) || recovered.indexOf(value) < position)
      throw new Violation(`the recovery from a mirror's backup has ${value}, which is aborted or repeated`)
    // No earlier request covers the new topic, whose files and WAL entries outlast it for a while.
    for (const { values } of pair.erasures.values()) values.delete(value)
  }
  if (expected.length > 0) pair.count(pairName('links', 'recovery', 'topic'))
}

/** Runs `backup recover` with the mirror's archive. Resolves to the name of the new topic. */
async function runRecovery(
  pair: Pair,
  region: Region,
  repository: Repository,
  topic: string,
): Promise<string> {
  const { process, log, withCluster } = terminalOf(pair, region)
  const name = RECOVERED_PREFIX + pair.simulation.clock.firedCount
  const store = pair.mirror.bucket!.storeOf(pair.mirror.hosts[0]!, process)
  log(`recover the mirror of ${topic} into ${name}`)
  await withCluster((cluster) =>
    recoverTopic({
      cluster,
      repository,
      archive: new ArchiveStore(store, null, process),
      topic,
      target: { name, configs: {} },
      until: null,
      skipsMissing: false,
      signal: new AbortController().signal,
      onProgress: () => {},
      log,
    }),
  )
  // The markers of the last transaction follow the response.
  await pair.sleep(1_000)
  return name
}
