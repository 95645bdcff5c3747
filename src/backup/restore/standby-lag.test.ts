import { expect, it } from 'vitest'
import { advanceUntilSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { startStopwatch } from '../../base/stopwatch.ts'
import { BackupLags } from '../../broker/cluster/backup-lags.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { publishStatus, readStatus, StandbyLag } from './standby-lag.ts'

function startFollower() {
  const environment = new ManualEnvironment()
  const lag = new StandbyLag()
  /** Applies a backup, lets a second pass, and returns the lag. */
  const poll = (sequence: number, behindCount = 0) => {
    lag.onApplied({ sequence, behindCount }, startStopwatch(environment))
    environment.advance(1_000)
    return lag.status.lagMs
  }
  return { environment, lag, poll }
}

it('is unknown until a poll precedes the snapshot, and grows while backups stop or are partial', () => {
  const { poll } = startFollower()
  expect([poll(7), poll(7), poll(8), poll(9), poll(9), poll(10)]).toEqual([
    null,
    null,
    null,
    3_000,
    4_000,
    4_000,
  ])
  expect([poll(11, 1), poll(12, 1), poll(13), poll(20)]).toEqual([5_000, 6_000, 3_000, 2_000])
})

it('is read from a running follower, but not from the file of a killed one', async () => {
  const { environment, lag, poll } = startFollower()
  const target = { path: '/data', fileSystem: new MemoryFileSystem(), environment, logger: silentLogger }
  await target.fileSystem.makeDirectory('/data')
  const read = () => advanceUntilSettled(environment, readStatus(target), { stepMs: 10 })
  expect(await read()).toBeNull()
  for (const sequence of [1, 2, 3]) poll(sequence)
  let isKilled = false
  void publishStatus(target, lag, new AbortController().signal, async () => {
    if (isKilled) await new Promise(() => {})
  })
  await advanceUntilSettled(environment, target.fileSystem.list('/data'))
  await read()
  expect((await read())!.lagMs).toBeGreaterThanOrEqual(lag.status.lagMs! - 10)
  isKilled = true
  expect(await read()).toBeNull()
})

it("a broker counts from its own part in a repository's last complete snapshot", () => {
  const environment = new ManualEnvironment()
  const lags = new BackupLags(environment)
  const report = (snapshotId: string | null) => {
    environment.advance(1_000)
    lags.onBackup({ repository: 'east', snapshotId })
    return lags.list()[0]!.lagMs
  }
  expect(report('before the restart')).toBeNull()
  lags.onSnapshot('first')
  expect([report('first'), report(null), report('missed')]).toEqual([1_000, 2_000, 3_000])
})
