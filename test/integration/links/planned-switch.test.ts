import { expect, it, onTestFinished, vi } from 'vitest'
import { readPromotion } from '../../../src/backup/repository/promotion.ts'
import {
  cancelSwitch,
  checkSwitch,
  type SwitchOptions,
  switchToStandby,
} from '../../../src/backup/restore/planned-switch.ts'
import { followRepository, promoteStandby } from '../../../src/backup/restore/standby.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import { formatKeyFile } from '../../../src/model/security/keyring.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { StoreError } from '../../../src/storage/objects/object-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import {
  acquireRecords,
  createReconcilingGroup,
  createStreamsGroup,
} from '../../support/fixtures/group-types.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { settled } from '../../support/runtime/wait.ts'

const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'offsets.topic.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
}

async function startBroker(fileSystem = new MemoryFileSystem()): Promise<MemoryBroker> {
  const broker = await MemoryBroker.start(SETTINGS, { fileSystem })
  onTestFinished(() => broker.stop())
  return broker
}

/** A primary and a standby. The standby's clock advances only in `run`, which also takes a backup each second. */
class Regions {
  readonly backups: MemoryBackups
  readonly environment: ManualEnvironment
  readonly primary: MemoryBroker
  disk = new MemoryFileSystem()
  areBackupsRunning = true

  constructor(primary: MemoryBroker, backups = new MemoryBackups(), seed = 1) {
    this.backups = backups
    this.environment = new ManualEnvironment({ wallMs: Date.now(), seed })
    this.primary = primary
  }

  static async start(): Promise<Regions> {
    const regions = new Regions(await startBroker())
    await createTopics(await regions.primary.connect(), ['orders'], {}, { partitions: 2 })
    return regions.#setUp()
  }

  /** Returns a second standby of the same primary. */
  addStandby(backups: MemoryBackups): Promise<Regions> {
    return new Regions(this.primary, backups, 2).#setUp()
  }

  async #setUp(): Promise<this> {
    await this.backups.takeFrom(this.primary)
    await this.run(this.follow())
    this.copyKey()
    return this
  }

  /** Resolves to the HTTP status of `millrace cluster unfence`. */
  async unfence(): Promise<number> {
    return (await fetch(`${this.primary.httpUrl}/v1/cluster/fence`, { method: 'DELETE' })).status
  }

  failOver(isDrill = false) {
    return this.run(promoteStandby({ ...this.options, isDrill, approve: async () => {} }))
  }

  get options(): SwitchOptions {
    return {
      path: '/data',
      fileSystem: this.disk,
      environment: this.environment,
      logger: silentLogger,
      repository: this.backups.repository,
      waitMs: 8_000,
      needsSecretsKey: true,
      signal: new AbortController().signal,
      log() {},
      onLocked() {},
      primary: async (request) => (await this.primary.broker.writeFence.runSwitchStep(request))!,
    }
  }

  /** Starts a follower. Resolves after its first poll. */
  follow(): Promise<void> {
    return new Promise((resolve) => {
      followRepository({
        ...this.options,
        nodeId: 1,
        openRepository: async () => this.backups.repository,
        onPoll: async () => resolve(),
      }).catch(() => {})
    })
  }

  copyKey(): void {
    this.disk.poke('/data/secrets.key', 0, this.primary.fileSystem.peek('/data/secrets.key'))
  }

  /** Ends the follower and any command at once. */
  kill(): void {
    this.disk = this.disk.kill()
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    for (let step = 1; ; step++) {
      await settled(3)
      if (isSettled) return work
      this.environment.advance(50)
      if (step % 20 === 0 && this.areBackupsRunning) await this.backups.takeFrom(this.primary).catch(() => {})
    }
  }

  switch(options: Partial<SwitchOptions> = {}) {
    return this.run(switchToStandby({ ...this.options, ...options }))
  }

  /** Runs the switch until the primary has run `step`, and kills it. */
  async killAfter(step: string): Promise<void> {
    const { primary } = this.options
    await this.run(
      new Promise<void>((resolve) => {
        const hanging: SwitchOptions['primary'] = async (request) => {
          const state = await primary(request)
          return request.step === step ? new Promise(() => resolve()) : state
        }
        void switchToStandby({ ...this.options, primary: hanging })
      }),
    )
    this.kill()
  }

  async acceptsWrite(value = 'v'): Promise<boolean> {
    return (await produce(await this.primary.connect(), 'orders', batchOf([value]))).errorCode === 0
  }

  async promotedRecords(): Promise<string> {
    const promoted = await startBroker(this.disk)
    return String((await fetchOne(await promoted.connect(), 'orders', { fetchOffset: 0 })).records)
  }
}

it('finds every problem before it fences the primary, and a dry run changes nothing', async () => {
  const regions = await Regions.start()
  const { store } = regions.backups
  const fence = vi.spyOn(regions.primary.broker.writeFence, 'set')
  const expectFailure = (message: RegExp, options: Partial<SwitchOptions> = {}) =>
    expect(regions.switch(options)).rejects.toThrow(
      new RegExp(`${message.source}.*the primary was not changed`),
    )
  const other = (await startBroker()).broker.writeFence
  await expectFailure(/the address leads to cluster/, {
    primary: async (step) => (await other.runSwitchStep(step))!,
  })
  await expectFailure(/denied/, { primary: async () => ({ error: 'denied', isPermanent: true }) })
  await expectFailure(/backup failover/, { primary: async () => ({ error: 'no route', isPermanent: false }) })
  const rejection = {
    rejected: 'incomplete',
    partitions: ['orders:1'],
    brokers: [3],
    isPartialPossible: true,
  } as const
  vi.spyOn(regions.primary.broker.clusterSnapshots, 'take').mockResolvedValueOnce(rejection)
  vi.spyOn(store, 'put').mockRejectedValueOnce(new StoreError('rejected', 'read-only'))
  regions.disk.poke('/data/secrets.key', 0, Buffer.from(formatKeyFile([Buffer.alloc(32)])))
  await expectFailure(/without a leader: orders:1.*lacks the primary's key.*cannot write to the repository/)
  regions.copyKey()
  regions.areBackupsRunning = false
  await expectFailure(/there is no new backup/)
  regions.areBackupsRunning = true
  vi.spyOn(regions.disk, 'freeBytes').mockResolvedValue(1e6)
  await expectFailure(/1 MB of free disk space/)
  vi.mocked(regions.disk.freeBytes).mockRestore()
  await regions.run(checkSwitch(regions.options))
  regions.kill()
  await expectFailure(/the follower is not running/)
  expect([
    fence.mock.calls,
    await readPromotion(store),
    await regions.disk.stat('/data/promotion-id'),
  ]).toEqual([[], null, null])
})

it('removes its fence if it fails or is interrupted, and otherwise says how to', async () => {
  const regions = await Regions.start()
  const { primary } = regions.options
  const whenFenced = (action: () => void) => ({
    log: (line: string) => void (line.startsWith('fenced the primary') && action()),
  })
  const stopBackups = whenFenced(() => {
    regions.areBackupsRunning = false
  })
  await expect(regions.switch(stopBackups)).rejects.toThrow(/no complete backup.*accepts writes/)
  expect(await regions.acceptsWrite()).toBe(true)
  expect(await regions.disk.stat('/data/promotion-id')).toBeNull()
  regions.areBackupsRunning = true
  const interrupt = new AbortController()
  const interrupted = { signal: interrupt.signal, ...whenFenced(() => interrupt.abort()) }
  await expect(regions.switch(interrupted)).rejects.toThrow(/interrupted.*accepts writes/)
  expect(await regions.acceptsWrite()).toBe(true)
  const losesContact: SwitchOptions['primary'] = async (request) =>
    ['commit', 'cancel'].includes(request.step) ? { error: 'no route', isPermanent: false } : primary(request)
  await expect(regions.switch({ primary: losesContact })).rejects.toThrow(/may still be fenced.*--cancel/)
  expect(await regions.acceptsWrite()).toBe(false)
  expect(await regions.run(cancelSwitch(regions.options))).toContain('accepts writes')
  expect(await regions.acceptsWrite()).toBe(true)
})

it('does not promote the backup of a fence that was removed, and leaves the fence of an operator alone', async () => {
  const regions = await Regions.start()
  const { writeFence } = regions.primary.broker
  const { primary } = regions.options
  const unfencesFirst: SwitchOptions['primary'] = async (request) => {
    if (request.step === 'commit') await writeFence.remove()
    return primary(request)
  }
  await expect(regions.switch({ primary: unfencesFirst })).rejects.toThrow('the fence was removed')
  regions.areBackupsRunning = false
  expect(await regions.acceptsWrite('between two fences')).toBe(true)
  await writeFence.set({ reason: 'by hand' })
  await expect(regions.switch()).rejects.toThrow(/no complete backup.*did not set \(by hand\)/)
  regions.areBackupsRunning = true
  await regions.switch()
  expect(await regions.promotedRecords()).toContain('between two fences')
})

it.each(['fence', 'commit'])(
  'can be undone or resumed after a crash that follows the step %s',
  async (step) => {
    const regions = await Regions.start()
    await regions.killAfter(step)
    expect(await regions.acceptsWrite()).toBe(false)
    await regions.run(cancelSwitch(regions.options))
    expect(await regions.acceptsWrite('after the undo')).toBe(true)
    await regions.run(regions.follow())
    await regions.killAfter(step)
    expect(await regions.switch()).toMatchObject({ isFinal: true })
    expect(regions.primary.broker.writeFence.fence).toMatchObject({ isReplaced: true })
    expect(await regions.promotedRecords()).toContain('after the undo')
  },
)

it('cannot be undone once the repository has the promotion, and then finishes without the primary', async () => {
  const regions = await Regions.start()
  const { store } = regions.backups
  const put = store.put.bind(store)
  vi.spyOn(store, 'put').mockImplementation(async (key, content) => {
    await put(key, content)
    if (key === 'promoted') throw new StoreError('unavailable', 'the response was lost')
  })
  await expect(regions.switch()).rejects.toThrow(/response was lost.*may be fenced/)
  vi.mocked(store.put).mockRestore()
  await expect(regions.run(cancelSwitch(regions.options))).rejects.toThrow('cannot be undone')
  expect(await regions.acceptsWrite()).toBe(false)
  expect(await regions.switch({ primary: () => expect.unreachable() })).toMatchObject({ isFinal: true })
})

it('does not undo a fence with which another standby is being promoted', async () => {
  const first = await Regions.start()
  const second = await first.addStandby(first.backups)
  await first.killAfter('fence')
  await second.killAfter('commit')
  await expect(first.run(cancelSwitch(first.options))).rejects.toThrow('another standby')
  expect(await first.acceptsWrite()).toBe(false)
  expect(await second.switch()).toMatchObject({ isFinal: true })
})

it('promotes only one of the standbys of two repositories', async () => {
  const first = await Regions.start()
  const second = await first.addStandby(new MemoryBackups())
  const { primary } = second.options
  const losesRace: SwitchOptions['primary'] = async (request) => {
    if (request.step === 'commit') await primary({ ...request, reason: 'the first switch' })
    return primary(request)
  }
  await expect(second.switch({ primary: losesRace })).rejects.toThrow(/nothing was promoted.*another standby/)
  await first.primary.broker.writeFence.remove()
  await first.switch()
  await expect(second.run(checkSwitch(second.options))).rejects.toThrow('another standby')
  await expect(second.switch()).rejects.toThrow(/nothing was promoted.*another standby/)
  expect(await readPromotion(second.backups.store)).toBeNull()
})

it('does not undo its fence after a failover from another repository', async () => {
  const regions = await Regions.start()
  await regions.killAfter('commit')
  await regions.primary.broker.writeFence.set({ reason: 'replaced by cluster west', isReplaced: true })
  await expect(regions.run(cancelSwitch(regions.options))).rejects.toThrow('replaced by cluster west')
  expect(await regions.acceptsWrite()).toBe(false)
})

it('keeps the fence if the switch commits while an operator unfences', async () => {
  const regions = await Regions.start()
  const { writeFence } = regions.primary.broker
  await writeFence.set({ reason: 'by hand' })
  const { clusterId, fence } = writeFence
  const remove = writeFence.remove.bind(writeFence)
  vi.spyOn(writeFence, 'remove').mockImplementationOnce(async (...args) => {
    await writeFence.runSwitchStep({ step: 'commit', clusterId, reason: 'switch', fenceId: fence!.id })
    return remove(...args)
  })
  expect(await regions.unfence()).toBe(409)
  expect(await regions.acceptsWrite()).toBe(false)
})

it("lets an operator remove the operator's own fence after an undo", async () => {
  const regions = await Regions.start()
  await regions.primary.broker.writeFence.set({ reason: 'by hand' })
  await regions.killAfter('commit')
  await expect(regions.run(cancelSwitch(regions.options))).rejects.toThrow('run millrace cluster unfence')
  expect(await regions.unfence()).toBe(200)
})

it('rejects a drill on the directory of an interrupted switch, which could then not be undone', async () => {
  const regions = await Regions.start()
  await regions.killAfter('commit')
  await expect(regions.failOver(true)).rejects.toThrow('unfinished switch or failover')
  expect(await regions.run(cancelSwitch(regions.options))).toContain('accepts writes')
})

it('reports where a failover has truncated the log to a consumer that has read further (KIP-320)', async () => {
  const regions = await Regions.start()
  await regions.acceptsWrite('kept')
  const { partitions } = await regions.backups.takeFrom(regions.primary)
  const backedUpEpoch = partitions.find(({ topic }) => topic === 'orders')!.leaderEpoch
  regions.areBackupsRunning = false
  await regions.acceptsWrite('lost')
  await regions.failOver()
  const client = await (await startBroker(regions.disk)).connect()
  await produce(client, 'orders', batchOf(['new', 'newer']))
  // The lost records can also be from a later leader.
  for (const leaderEpoch of [backedUpEpoch, backedUpEpoch + 3]) {
    const stale = await fetchOne(client, 'orders', { fetchOffset: 2, currentLeaderEpoch: leaderEpoch })
    expect(stale.errorCode).toBe(ERROR_CODES.FENCED_LEADER_EPOCH)
    const { topics } = await client.call('OffsetForLeaderEpoch', 4, {
      replicaId: -1,
      topics: [{ topic: 'orders', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }] }],
    })
    expect(topics[0]!.partitions[0]).toMatchObject({ errorCode: 0, endOffset: 1 })
  }
})

it('empties the groups of every type, so that a restarted member gets its partitions at once', async () => {
  const regions = await Regions.start()
  const populate = async ({ port }: MemoryBroker) => {
    const cluster = await openCluster(`127.0.0.1:${port}`)
    onTestFinished(() => cluster.close())
    const protocols = [{ name: 'range', metadata: Buffer.alloc(0) }]
    const request = { groupId: 'classic', sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 300_000, protocols }
    const join = (memberId: string) =>
      cluster.sendToCoordinator(request, 'JoinGroup', { ...request, memberId, protocolType: 'consumer' })
    const list = async () => {
      await createReconcilingGroup(cluster, 'loaded', 'orders')
      const { groups } = await cluster.sendToAny('ListGroups', {})
      return Object.fromEntries(groups.map(({ groupId, groupState }) => [groupId, groupState]))
    }
    return { cluster, list, join: async () => join((await join('')).memberId) }
  }
  const { cluster, join } = await populate(regions.primary)
  await regions.acceptsWrite()
  await createReconcilingGroup(cluster, 'consumer', 'orders')
  await createStreamsGroup(cluster, 'streams', 'orders')
  await acquireRecords(cluster, 'share', 'orders', 1)
  const { memberId, generationId } = await join()
  const sync = {
    groupId: 'classic',
    memberId,
    generationId,
    assignments: [],
    protocolType: 'consumer',
    protocolName: 'range',
  }
  expect((await cluster.sendToCoordinator(sync, 'SyncGroup', sync)).errorCode).toBe(0)
  await regions.switch()
  const promoted = await populate(await startBroker(regions.disk))
  expect(await promoted.list()).toMatchObject({
    classic: 'Empty',
    consumer: 'Empty',
    streams: 'Empty',
    share: 'Empty',
  })
  expect((await promoted.join()).members).toHaveLength(1)
  const heartbeat = {
    groupId: 'consumer',
    memberId: 'restarted',
    rebalanceTimeoutMs: 1_000,
    topicPartitions: [],
  }
  const { assignment } = await promoted.cluster.sendToCoordinator(heartbeat, 'ConsumerGroupHeartbeat', {
    ...heartbeat,
    subscribedTopicNames: ['orders'],
  })
  expect(assignment?.topicPartitions[0]?.partitions).toEqual([0, 1])
})
