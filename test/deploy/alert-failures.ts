import { existsSync, readFileSync } from 'node:fs'
import { expect, onTestFinished, vi } from 'vitest'
import type { LeasedJobs } from '../../sdk/javascript/src/generated/paths.ts'
import { sleep } from '../../src/base/timing.ts'
import { StateMachinePartition } from '../../src/broker/partition/state-machine-partition.ts'
import { runCli as runProgram } from '../../src/cli/program.ts'
import { jobService } from '../../src/extensions/jobs/service.ts'
import { relayService } from '../../src/extensions/relay/service.ts'
import { scheduler } from '../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../src/extensions/webhooks/service.ts'
import type { BuiltInService } from '../../src/state-machine/service/define-service.ts'
import type { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../support/clients/kafka-request-helpers.ts'
import { runCli, runCliOnClock } from '../support/clients/run-cli.ts'
import { FakeIo } from '../support/fakes/fake-cli-io.ts'
import { OUTAGE } from '../support/fakes/faulty-store.ts'
import { ArchiveFixture, TIERED } from '../support/fixtures/archive-fixture.ts'
import { eventually, LinkedCluster } from '../support/fixtures/linked-cluster.ts'
import { fakeRelay } from '../support/fixtures/outbox-reports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { deferred, until } from '../support/runtime/wait.ts'
import { extend, type Snapshot, snapshotOf } from './alert-rules.ts'
import { MINUTES, type Samples } from './alert-scenarios.ts'

/** A failure of an in-process broker or command. */
interface Failure {
  readonly name: string
  /** The alerts that must fire, without their prefix. No other critical alert may fire. */
  readonly alerts: readonly string[]
  /** Causes the failure, and returns the scraped samples, extended in time. */
  record(): Promise<Samples>
}

/** Long enough for new partitions to elect a leader and load. */
const SETTLE_MS = 3_000
const NO_TARGET: Snapshot = new Map()

const scrapeOf = async ({ broker }: MemoryBroker) => snapshotOf((await broker.metrics!.scrape()).text, 1)

const lasting = (before: Snapshot, after: Snapshot): Samples => extend([before, 20], [after, MINUTES])

/** Continues the change between two snapshots that were taken a minute apart. */
function worsening(first: Snapshot, second: Snapshot): Samples {
  const at = (minute: number): Snapshot =>
    new Map(
      [...second].map(([name, value]) => {
        const isGrowing = /_(total|sum|count|lag_seconds|backup_age_seconds)\{/.test(name)
        return [name, isGrowing ? value + minute * (value - (first.get(name) ?? 0)) : value]
      }),
    )
  return extend([first, 1], ...Array.from({ length: MINUTES }, (_, minute) => [at(minute), 1] as const))
}

/** Starts a broker on a manual clock, with an archive and one record in the topic `t`. */
async function startBroker(services: readonly BuiltInService[] = [], settings = {}) {
  const fixture = await ArchiveFixture.start(
    1,
    { 'http.listener': '127.0.0.1:0', ...settings },
    undefined,
    services,
  )
  const { cluster } = fixture
  const { environment } = cluster
  const broker = () => fixture.running[0]!.broker
  await fixture.createTopic({ 'segment.ms': '1' })
  await fixture.write('first')
  return {
    fixture,
    broker,
    disk: broker().fileSystem,
    tryWrite: () => produce(fixture.running[0]!.client, 't', batchOf(['x'.repeat(5_000)])),
    async cli(line: string): Promise<void> {
      const result = await runCliOnClock(cluster, broker().port, `${line} --http ${broker().httpUrl}`)
      expect(result).toMatchObject({ exitCode: 0 })
    },
    async http<Body>(method: string, path: string, body: object): Promise<Body> {
      const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      const response = await cluster.done(fetch(`${broker().httpUrl}/v1/${path}`, init))
      expect(response.status).toBeLessThan(300)
      return (await response.json()) as Body
    },
    async scrapeAfter(ms: number): Promise<Snapshot> {
      const endMs = environment.monotonicMs() + ms
      await until(() => environment.monotonicMs() >= endMs, { environment, stepMs: 50 })
      return cluster.done(scrapeOf(broker()))
    },
  }
}

/** Starts a broker, and provides the backup commands. */
async function startBackupSite() {
  const site = await startBroker()
  const { cluster } = site.fixture
  const directory = testDirectory()
  const path = `${directory}/standby.prom`
  function start(command: string, args: string) {
    const io = new FakeIo(cluster.environment)
    const running = runProgram(`backup ${command} ${directory}/repository ${args}`.split(' '), io)
    async function stop(): Promise<void> {
      io.interrupt()
      await cluster.done(running)
    }
    onTestFinished(stop)
    async function scrapeWhen(pattern: RegExp): Promise<Snapshot> {
      const read = () => (existsSync(path) ? readFileSync(path, 'utf8') : '')
      await cluster.until(() => pattern.test(read()))
      return snapshotOf(read(), command)
    }
    const logs = (pattern: RegExp) => cluster.until(() => io.notes.some((note) => pattern.test(note)))
    return { stop, scrapeWhen, logs }
  }
  const { port, httpUrl } = site.broker()
  return {
    ...site,
    schedule: (http = httpUrl) =>
      start('schedule', `--every 5s --bootstrap 127.0.0.1:${port} --http ${http}`),
    follow: () => start('restore', `--follow --data ${directory}/standby --metrics ${path}`),
    scrapeBackups: async () =>
      snapshotOf((await cluster.done(site.broker().broker.metrics!.scrape())).text, 1, 'millrace', true),
  }
}

const BACKED_UP = /^created backup/
const BACKUP_FAILED = /^backup failed/
const LAG_KNOWN = /_lag_seconds \d/

async function startStandby() {
  const site = await startBackupSite()
  const backups = site.schedule()
  await backups.logs(BACKED_UP)
  const follower = site.follow()
  return { ...site, backups, follower, current: await follower.scrapeWhen(LAG_KNOWN) }
}

/** The failures other than lost brokers, which `alerts.test.ts` records from a cluster. */
export const FAILURES: readonly Failure[] = [
  {
    name: 'another program fills the disk',
    alerts: ['DiskFull', 'DiskSpaceCritical', 'StorageErrors'],
    async record() {
      const { fixture, disk, tryWrite, scrapeAfter } = await startBroker()
      const before = await scrapeAfter(SETTLE_MS)
      disk.capacityBytes = 1e11
      disk.foreignBytes = 0.99e11
      await scrapeAfter(30_000)
      await fixture.cluster.done(tryWrite())
      return lasting(before, await scrapeAfter(SETTLE_MS))
    },
  },
  {
    name: 'the disk hangs',
    alerts: ['DiskStalled', 'DiskSlow', 'PartitionsUnwritable', 'RecordsNotDurable'],
    async record() {
      const { fixture, disk, tryWrite, scrapeAfter } = await startBroker()
      const before = await scrapeAfter(SETTLE_MS)
      const repaired = deferred<void>()
      disk.delay = () => repaired.promise
      const write = tryWrite()
      const after = await scrapeAfter(20_000).finally(repaired.resolve)
      await fixture.cluster.done(write)
      return lasting(before, after)
    },
  },
  {
    name: 'a producer always waits for a throttled disk',
    alerts: ['DiskSaturated'],
    async record() {
      const { fixture, disk, tryWrite, scrapeAfter } = await startBroker()
      const { environment } = fixture.cluster
      const before = await scrapeAfter(SETTLE_MS)
      disk.delay = async ({ kind }) => (kind === 'sync' ? sleep(environment, 500) : undefined)
      const endMs = environment.monotonicMs() + 60_000
      while (environment.monotonicMs() < endMs) await fixture.cluster.done(tryWrite())
      return worsening(before, await scrapeAfter(0))
    },
  },
  {
    name: 'an fsync fails, and the process has not exited',
    alerts: [
      'NotReady',
      'PartitionsLeaderless',
      'RecordsNotDurable',
      'PartitionsUnwritable',
      'StorageErrors',
    ],
    async record() {
      const { fixture, disk, tryWrite, scrapeAfter } = await startBroker()
      const before = await scrapeAfter(SETTLE_MS)
      disk.onOperation = ({ kind }) => (kind === 'sync' ? 'io' : null)
      await fixture.cluster.done(tryWrite())
      return lasting(before, await scrapeAfter(SETTLE_MS))
    },
  },
  {
    name: 'a byte changes in a closed segment',
    alerts: ['CorruptionDetected'],
    async record() {
      const { fixture, disk, scrapeAfter } = await startBroker([], { 'log.scrub.interval.ms': '1000' })
      await fixture.write('second')
      const before = await scrapeAfter(SETTLE_MS)
      const path = '/data/t-0/00000000000000000000.log'
      disk.poke(path, disk.peek(path).indexOf('first'), Buffer.from('F'))
      return lasting(before, await scrapeAfter(10_000))
    },
  },
  {
    name: 'the archive is unreachable',
    alerts: ['ArchiveUploadsFailing', 'ArchiveReadErrors', 'StorageErrors'],
    async record() {
      const { fixture, scrapeAfter } = await startBroker()
      await fixture.alter(TIERED)
      await fixture.archive('archived')
      fixture.store.fault = OUTAGE
      await fixture.write('local')
      async function consume(): Promise<Snapshot> {
        await fixture.cluster.done(
          fetchOne(fixture.running[0]!.client, 't', { fetchOffset: 0 }, { maxWaitMs: 500 }),
        )
        return scrapeAfter(60_000)
      }
      return worsening(await consume(), await consume())
    },
  },
  {
    name: 'the source of a link deletes records that were not copied',
    alerts: ['MirrorStopped'],
    async record() {
      const source = await LinkedCluster.start()
      const target = await LinkedCluster.start()
      await source.create('t', 1)
      await target.mirror(source)
      const before = await scrapeOf(target.api.brokers[0]!)
      await target.link('pause l')
      await target.expectStatus({ state: 'paused' })
      // A fetch from before the pause can still copy the first batch.
      await source.produce('t', 5)
      await source.produce('t', 5)
      await runCli(source.api.brokers[0]!.port, 'records delete t --before 10 --partition 0 --execute')
      await target.link('resume l')
      return eventually(async () => {
        const after = await scrapeOf(target.api.brokers[0]!)
        expect([...after]).toContainEqual([expect.stringContaining('overtaken'), 1])
        return lasting(before, after)
      })
    },
  },
  {
    name: 'the log of a service loses its start',
    alerts: ['CoordinatorUnavailable'],
    async record() {
      const { fixture, broker, cli, scrapeAfter } = await startBroker([jobService])
      const append = vi.spyOn(StateMachinePartition.prototype, 'append')
      onTestFinished(() => append.mockRestore())
      await cli('queue set mail')
      const log = append.mock.contexts.at(-1) as StateMachinePartition
      log.advanceStart(log.endOffset)
      const before = await scrapeAfter(SETTLE_MS)
      await fixture.cluster.done(broker().restart())
      return lasting(before, await scrapeAfter(5_000))
    },
  },
  {
    name: 'a queue has no workers',
    alerts: ['JobQueueStalled'],
    async record() {
      const { cli, scrapeAfter } = await startBroker([jobService])
      await cli('queue set mail')
      await cli('job enqueue mail 1')
      return lasting(await scrapeAfter(SETTLE_MS), await scrapeAfter(70_000))
    },
  },
  {
    name: 'no worker runs at the time of a schedule',
    alerts: ['JobQueueStalled'],
    async record() {
      const { cli, http, scrapeAfter } = await startBroker([scheduler, jobService])
      await cli('queue set mail')
      await http('PUT', 'schedules/digest', { pattern: '* * * * *', target: { queue: 'mail' } })
      return lasting(await scrapeAfter(SETTLE_MS), await scrapeAfter(130_000))
    },
  },
  {
    name: 'no worker has the handler of a job',
    alerts: ['JobsWithoutHandler', 'JobQueueStalled'],
    async record() {
      const { cli, http, scrapeAfter } = await startBroker([jobService])
      await cli('queue set mail')
      for (const name of ['old', 'new']) await http('POST', 'queues/mail/jobs', { name, payload: 1 })
      const before = await scrapeAfter(SETTLE_MS)
      await http('POST', 'queues/mail/take', { names: ['old'], lease_ms: 600_000 })
      return lasting(before, await scrapeAfter(70_000))
    },
  },
  {
    name: 'only half of the workers have a new handler',
    alerts: ['JobHandlersDiffer'],
    async record() {
      const { cli, http, scrapeAfter } = await startBroker([jobService])
      await cli('queue set mail')
      const before = await scrapeAfter(SETTLE_MS)
      for (const names of [['old'], ['old', 'new']]) {
        await http('POST', 'queues/mail/jobs', { name: 'old', payload: 1 })
        await http('POST', 'queues/mail/take', { names, owner: names.join(), lease_ms: 600_000 })
      }
      return lasting(before, await scrapeAfter(SETTLE_MS))
    },
  },
  ...[
    { name: 'job attempts fail while a database restarts', alerts: ['JobAttemptsFailing'], action: 'fail' },
    { name: 'the results of jobs cannot be serialized', alerts: ['JobResultsDropped'], action: 'complete' },
  ].map(({ action, ...failure }) => ({
    ...failure,
    async record() {
      const { cli, http, scrapeAfter } = await startBroker([jobService])
      await cli('queue set mail')
      await http('POST', 'queues/mail/job-batches', { jobs: Array(6).fill({ payload: 1 }) })
      const before = await scrapeAfter(SETTLE_MS)
      const { jobs } = await http<LeasedJobs>('POST', 'queues/mail/take', { max_jobs: 6 })
      const reports = jobs.map(({ id, token }) => ({ id, token, action, error: 'injected' }))
      await http('POST', 'queues/mail/reports', { reports })
      return lasting(before, await scrapeAfter(SETTLE_MS))
    },
  })),
  {
    name: 'records are deleted while their webhook is paused',
    alerts: ['WebhookRecordsMissed'],
    async record() {
      const { fixture, cli, scrapeAfter } = await startBroker([webhooks], {
        'egress.allowed.networks': '127.0.0.0/8',
      })
      await cli('webhook set shop http://127.0.0.1:1/ --topic t')
      const before = await scrapeAfter(5_000)
      await cli('webhook pause shop')
      await fixture.write('undelivered')
      await fixture.deleteRecords(2)
      await cli('webhook resume shop')
      // A record that was already read counts as missed only at its retry, after a real connection has failed.
      for (;;) {
        const after = await scrapeAfter(10_000)
        if ([...after].some(([name, value]) => name.includes('_missed_total') && value > 0))
          return lasting(before, after)
      }
    },
  },
  {
    name: "a schedule's queue is deleted",
    alerts: ['ScheduleRunsBlocked'],
    async record() {
      const { cli, scrapeAfter } = await startBroker([scheduler, jobService])
      await cli('queue set billing')
      await cli("schedule set bill '@every 1m' --queue billing")
      const before = await scrapeAfter(SETTLE_MS)
      await cli('queue delete billing')
      return lasting(before, await scrapeAfter(70_000))
    },
  },
  {
    name: 'schedule runs are due during an outage of 30 minutes',
    alerts: ['ScheduleRunsMissed', 'ClusterMissing'],
    async record() {
      const { fixture, disk, cli, scrapeAfter } = await startBroker([scheduler])
      await cli("schedule set tick '* * * * *' --topic t")
      const before = await scrapeAfter(SETTLE_MS)
      await fixture.stop(fixture.running[0]!)
      fixture.cluster.environment.advance(30 * 60_000)
      await fixture.join({}, disk)
      return extend([before, 20], [NO_TARGET, 30], [await scrapeAfter(10_000), MINUTES])
    },
  },
  {
    name: 'the relay of an outbox is killed',
    alerts: ['OutboxNoContact'],
    async record() {
      const { http, scrapeAfter } = await startBroker([relayService])
      await fakeRelay(http).contact()
      return lasting(await scrapeAfter(SETTLE_MS), await scrapeAfter(70_000))
    },
  },
  ...[
    { name: 'a relay runs on a copy of an active outbox', alerts: ['OutboxRelayStopped'], isKnown: true },
    {
      name: 'the cluster does not know an outbox',
      alerts: ['OutboxRelayStopped', 'OutboxNoContact'],
      isKnown: false,
    },
  ].map(({ isKnown, ...failure }) => ({
    ...failure,
    async record() {
      const { http, scrapeAfter } = await startBroker([relayService])
      const relay = fakeRelay(http)
      if (isKnown) await relay.contact()
      const before = await scrapeAfter(SETTLE_MS)
      await relay.fail('injected', 'staging:5432/shop')
      return lasting(before, await scrapeAfter(SETTLE_MS))
    },
  })),
  {
    name: 'the backup scheduler has never reached the broker',
    alerts: ['BackupMissing'],
    async record() {
      const { schedule, scrapeAfter, scrapeBackups } = await startBackupSite()
      await schedule('127.0.0.1:1').logs(BACKUP_FAILED)
      await scrapeAfter(SETTLE_MS)
      return extend([await scrapeBackups(), MINUTES])
    },
  },
  {
    name: 'the backup scheduler stops',
    alerts: ['BackupOld'],
    async record() {
      const { schedule, scrapeAfter, scrapeBackups } = await startBackupSite()
      const backups = schedule()
      await backups.logs(BACKED_UP)
      await backups.stop()
      await scrapeAfter(SETTLE_MS)
      const first = await scrapeBackups()
      await scrapeAfter(60_000)
      return worsening(first, await scrapeBackups())
    },
  },
  {
    name: 'a standby receives no more backups',
    alerts: ['StandbyBehind'],
    async record() {
      const { backups, follower, scrapeAfter } = await startStandby()
      await backups.stop()
      await scrapeAfter(5_000)
      const first = await follower.scrapeWhen(LAG_KNOWN)
      await scrapeAfter(60_000)
      return worsening(first, await follower.scrapeWhen(LAG_KNOWN))
    },
  },
  {
    name: 'the follower of a standby stops',
    alerts: ['StandbyLagUnknown'],
    async record() {
      const { follower, current } = await startStandby()
      await follower.stop()
      return extend([current, 1], [await follower.scrapeWhen(/_lag_seconds/), MINUTES])
    },
  },
]
