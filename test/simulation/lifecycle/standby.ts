import type { BackupManifest } from '../../../src/backup/repository/manifest.ts'
import {
  SwitchError,
  type SwitchOptions,
  switchToStandby,
} from '../../../src/backup/restore/planned-switch.ts'
import { followRepository, promoteStandby } from '../../../src/backup/restore/standby.ts'
import { readStatus } from '../../../src/backup/restore/standby-lag.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { BrokerHost } from '../cluster/broker-host.ts'
import { SimulatedProcess } from '../cluster/clock.ts'
import { ensureTopic } from '../cluster/cluster-state.ts'
import { COMMITTED, readPartition } from '../cluster/consumers.ts'
import { blockPaths } from '../cluster/faults.ts'
import { recordOf, sendBatch } from '../cluster/producers.ts'
import { pathsOf } from '../cluster/targeted-faults.ts'
import { Violation } from '../cluster/violation.ts'
import { backUp, replaceDisks, resume } from './backup-operations.ts'
import { fixArchive } from './operations.ts'
import type { Site } from './site.ts'

/** The model does not have this topic, because it cannot say which of the writes in flight a backup has. */
const TOPIC = 'in-flight'
const PARTITIONS = [0, 1, 2]
const HOUR_MS = 3_600_000
const SWITCH_ATTEMPTS_MAX = 4

interface Acknowledged {
  readonly partition: number
  readonly offset: number
  readonly value: string
  /** The monotonic time of the response. */
  readonly atMs: number
}

/**
 * Runs `backup schedule`, a follower and a producer, and then lets the standby take over, as planned or after the loss
 * of all brokers. A planned switch must lose nothing, and the reported loss of a failover must never be too small.
 */
export async function takeOverWithStandby(site: Site): Promise<void> {
  const { simulation } = site
  await fixArchive(site)
  await site.endFaults()
  await ensureTopic(site.client, TOPIC, { partitions: PARTITIONS.length, replicas: simulation.hosts.length })
  await site.endFaults()
  const { all } = site.backups.at(-1)!
  const backupCount = all.length
  await site.eventually(async () =>
    backUp(site).then(() => (all.length > backupCount ? null : 'no backup succeeds')),
  )
  const run = new StandbyRun(site)
  const isPlanned = site.chance(0.6)
  const safeUntilMs = await (isPlanned ? run.switchAsPlanned() : run.failOver())
  await run.stop()
  replaceDisks(simulation.hosts, run.disk)
  site.addRepository()
  site.snapshot = null
  site.needsAdoption = true
  site.client.invalidateMetadata(TOPIC)
  await resume(site, site.model.capture())
  for (const partition of PARTITIONS)
    await site.eventually(async () => {
      // The operator can have removed objects with the records of an earlier takeover.
      const first = run.acknowledged.find((write) => write.partition === partition)
      if (first === undefined) return null
      const found = await readPartition(site.client, { topic: TOPIC, partition }, COMMITTED, first.offset)
      if (found === null) return `${TOPIC}-${partition} cannot be read`
      const values = new Set(found.records.map(({ value }) => value))
      const lost = run.acknowledged.find(
        (write) => write.partition === partition && write.atMs < safeUntilMs && !values.has(write.value),
      )
      if (lost === undefined) return null
      throw new Violation(`${isPlanned ? 'a planned switch' : 'a failover'} has lost ${JSON.stringify(lost)}`)
    })
}

class StandbyRun {
  readonly disk = new MemoryFileSystem()
  readonly acknowledged: Acknowledged[] = []
  readonly #site: Site
  /** The standby's machine, whose clock can be wrong. */
  readonly #process: SimulatedProcess
  readonly #ended = new AbortController()
  readonly #tasks: Promise<unknown>[] = []
  #follower = new AbortController()
  #following: Promise<unknown> = Promise.resolve()
  #areBackupsPaused = false
  /** A leader that fails loses its last acks=1 writes, also without a switch. */
  #usesAcks1 = false

  constructor(site: Site) {
    this.#site = site
    this.#process = new SimulatedProcess(site.process.clock, Math.floor(site.simulation.random() * 2 ** 31))
    this.#process.wallAheadMs = site.pick([0, HOUR_MS, -HOUR_MS])
    this.#follow()
    const intervalMs = site.pick([300, 1_500])
    this.#repeat(intervalMs, async () => {
      // A slow backup is much older than its commit.
      if (!this.#areBackupsPaused) await backUp(site, site.pick([null, null, 1_000]))
    })
    for (const partition of PARTITIONS) this.#repeat(400, () => this.#write(partition))
    this.#repeat(700, () => this.#checkBrokers())
  }

  get #target() {
    const { simulation, backups } = this.#site
    return {
      path: '/data',
      fileSystem: this.disk,
      environment: this.#process,
      onLocked() {},
      logger: simulation.events.loggerOf('standby'),
      repository: backups.at(-1)!.repository,
    }
  }

  #repeat(pauseMsMax: number, work: () => Promise<unknown>): void {
    const { process, simulation } = this.#site
    const loop = async () => {
      while (!this.#ended.signal.aborted)
        await work().then(() => process.sleep(simulation.random() * pauseMsMax))
    }
    this.#tasks.push(loop().catch((error: unknown) => simulation.fail(error)))
  }

  #follow(): void {
    const { simulation } = this.#site
    const target = this.#target
    this.#follower = new AbortController()
    this.#following = followRepository({
      ...target,
      nodeId: simulation.hosts[0]!.nodeId!,
      signal: this.#follower.signal,
      openRepository: async () => target.repository,
      onPoll: async (applied, _error, lagMs) =>
        this.#checkClaim('the follower', applied as BackupManifest, lagMs),
    }).catch((error: unknown) => simulation.fail(error))
  }

  async #write(partition: number): Promise<boolean> {
    const { client, process, model } = this.#site
    const value = `${model.branch}/${partition}/${process.monotonicMs()}`
    const batch = encodeBatch({ records: [recordOf(client, value)] })
    const response = await sendBatch(client, { topic: TOPIC, partition }, batch, {
      acks: this.#usesAcks1 ? 1 : -1,
    })
    if (response?.errorCode !== 0) client.invalidateMetadata(TOPIC)
    else
      this.acknowledged.push({ partition, offset: response.baseOffset, value, atMs: process.monotonicMs() })
    return response?.errorCode === 0
  }

  async #checkBrokers(): Promise<void> {
    const lags = this.#site.brokers.flatMap(({ clusterSnapshots }) => clusterSnapshots.lags.list())
    const backup = await this.#target.repository.latest()
    for (const { lagMs } of lags) this.#checkClaim('a broker', backup!, lagMs)
  }

  /** @throws Violation if the backup lacks a write that is older than `lagMs` */
  #checkClaim(claimant: string, backup: BackupManifest, lagMs: number | null): void {
    if (lagMs === null || this.#usesAcks1) return
    const nowMs = this.#process.monotonicMs()
    const ends = backup.partitions.filter(({ topic }) => topic === TOPIC)
    const missing = this.acknowledged.find(
      ({ partition, offset }) => offset >= ends.find((entry) => entry.partition === partition)!.endOffset,
    )
    if (missing !== undefined && nowMs - missing.atMs > lagMs + 1)
      throw new Violation(
        `${claimant} claims that a failover loses up to ${lagMs} ms, but a write from ${nowMs - missing.atMs} ms ago is missing`,
      )
  }

  /** Lets time pass, in which the follower can restart, the backups can stop and the standby's clock can jump. */
  async #drift(): Promise<void> {
    const site = this.#site
    for (let count = site.pick([1, 2, 4]); count > 0; count--) {
      await site.process.sleep(site.simulation.random() * 6_000)
      this.#areBackupsPaused = site.chance(0.25)
      if (site.chance(0.15)) this.#process.wallAheadMs -= HOUR_MS
      if (!site.chance(0.2)) continue
      this.#follower.abort()
      await this.#following
      this.#follow()
    }
  }

  /** Loses all brokers. Resolves to the time before which, according to `backup status`, nothing is lost. */
  async failOver(): Promise<number> {
    const site = this.#site
    await this.#drift()
    site.log('lose all brokers, and fail over')
    for (const host of site.simulation.hosts) host.kill()
    const lagMs = (await readStatus(this.#target))?.lagMs ?? Number.POSITIVE_INFINITY
    const safeUntilMs = this.#process.monotonicMs() - lagMs
    await promoteStandby({ ...this.#target, isDrill: false, approve: async () => {} })
    return safeUntilMs
  }

  /** Switches while one broker may be dead or isolated. Afterwards that broker returns, and the producer continues. */
  async switchAsPlanned(): Promise<number> {
    const site = this.#site
    const { hosts } = site.simulation
    await this.#drift()
    this.#areBackupsPaused = false
    this.disk.poke('/data/secrets.key', 0, hosts[0]!.disk.peek('/data/secrets.key'))
    const fault = hosts.length === 1 ? 'none' : site.pick(['none', 'dead', 'dead', 'isolated'])
    const victim = site.pick(hosts)
    this.#usesAcks1 = fault === 'none' && site.chance(0.5)
    let heal = () => {}
    const timer = site.process.setTimer(site.simulation.random() * site.pick([1, 6_000]), () => {
      if (fault === 'none') return
      if (fault === 'dead') victim.kill()
      const names = hosts.map(({ name }) => name)
      heal =
        fault === 'dead' ? () => victim.start() : blockPaths(site.simulation, pathsOf(victim.name, names))
    })
    for (let attempt = 1; ; attempt++) {
      // As the error advises, the operator ends up passing the address of a working broker.
      const avoided = attempt > 2 && fault !== 'none' ? victim : undefined
      const failure = await this.#attemptSwitch(attempt === 1 && site.chance(0.4), avoided)
      if (failure === null) break
      site.log(`the switch failed: ${failure}`)
      if (attempt === SWITCH_ATTEMPTS_MAX) throw new Violation(`a planned switch fails: ${failure}`)
      if (/accepts writes|was not changed/.test(failure))
        await site.eventually(async () =>
          (await this.#write(0)) ? null : `no write succeeds after: ${failure}`,
        )
      else if (!failure.includes('--cancel'))
        throw new Violation(`a failed switch names no remedy: ${failure}`)
      // A recovered topic can have its only replica on the failed broker.
      if (attempt === 1 || !/leader.* recovered-/.test(failure)) continue
      heal()
      heal = () => {}
    }
    timer.cancel()
    heal()
    await site.process.sleep(site.pick([0, 5_000]))
    for (const host of hosts) host.kill()
    return Number.POSITIVE_INFINITY
  }

  /** Resolves to the error message, or to null. With `isDisturbed`, responses get lost, and the operator interrupts. */
  async #attemptSwitch(isDisturbed: boolean, avoided: BrokerHost | undefined): Promise<string | null> {
    const site = this.#site
    const interrupt = new AbortController()
    const primary: SwitchOptions['primary'] = async (request) => {
      const state = await site.onBroker(({ writeFence }) => writeFence.runSwitchStep(request), avoided)
      if (isDisturbed && site.chance(0.3)) interrupt.abort()
      return state === null || (isDisturbed && site.chance(0.3))
        ? { error: 'no response', isPermanent: false }
        : state
    }
    const options = { primary, waitMs: 90_000, needsSecretsKey: true, signal: interrupt.signal }
    try {
      await switchToStandby({ ...this.#target, ...options, log: (line) => site.log(line) })
      return null
    } catch (error) {
      if (!(error instanceof SwitchError)) throw error
      if (error.cause instanceof Violation || error.cause instanceof TypeError) throw error.cause
      return error.message
    }
  }

  async stop(): Promise<void> {
    this.#ended.abort()
    await Promise.all([...this.#tasks, this.#following])
  }
}
