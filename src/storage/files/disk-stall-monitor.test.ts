import { describe, expect, it } from 'vitest'
import { append, appendFlushed, openTestLog, startTerm } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { MemoryFileSystem } from './memory-file-system.ts'

/** Opens a log on a disk whose writes and fsyncs can be stalled and resumed. */
async function createFixture(isSlow = (path: string) => path.endsWith('.log')) {
  const logged: string[] = []
  const recordMessage = (message: string) => logged.push(message)
  const logger = { ...silentLogger, info: recordMessage, warn: recordMessage, error: recordMessage }
  const environment = new ManualEnvironment()
  let resume = (): void => {}
  let gate: Promise<void> | null = null
  const fileSystem = new MemoryFileSystem()
  fileSystem.delay = async ({ kind, path }) => {
    if (gate !== null && isSlow(path) && kind !== 'read') await gate
  }
  const { log, directory } = await openTestLog({ fileSystem, environment, logger })
  await appendFlushed(log)
  const stall = () => {
    gate = new Promise((resolve) => {
      resume = () => {
        gate = null
        resolve()
      }
    })
  }
  const advance = async (seconds: number) => {
    for (let count = 0; count < seconds; count++) {
      environment.advance(1000)
      await settled()
    }
  }
  return { environment, logged, log, directory, stall, advance, resume: () => resume() }
}

describe('DiskStallMonitor', () => {
  it('detects a stall that affects only the journal', async () => {
    const { logged, log, stall, advance, resume } = await createFixture((path) => path.endsWith('.journal'))
    stall()
    startTerm(log, 2)
    await advance(4)
    expect(logged).toEqual(['disk is slow; writes are delayed'])
    await advance(8)
    expect(log.appendRejection()).toBe('stalled')
    resume()
    await settled()
    await advance(1)
    expect([log.appendRejection(), log.replica.durablePosition().term]).toEqual([null, 2])
  })

  it('warns once after 2 s, and rejects writes after 10 s until the disk responds', async () => {
    const { logged, log, directory, stall, advance, resume } = await createFixture()
    stall()
    append(log)
    await advance(2)
    expect(logged).toEqual([])
    await advance(2)
    expect(logged).toEqual(['disk is slow; writes are delayed'])
    expect([log.appendRejection(), directory.slowCount]).toEqual([null, 1])
    await advance(8)
    expect(logged.length).toBe(2)
    expect(logged[1]).toContain('rejecting writes')
    expect([log.appendRejection(), directory.health.isStalled]).toEqual(['stalled', true])
    resume()
    await settled()
    await advance(1)
    expect(logged.at(-1)).toContain('disk is responding again')
    expect([log.appendRejection(), log.durableEndOffset, directory.failure]).toEqual([null, 2, null])
    await appendFlushed(log)
    await directory.close()
  })

  it('does not mistake an overloaded event loop for a slow disk, but still detects a hung one', async () => {
    const { environment, logged, log, directory, stall, resume } = await createFixture(() => true)
    const deferred: (() => void)[] = []
    environment.defer = (callback) => void deferred.push(callback)
    const runSlowIteration = async () => {
      environment.advance(500)
      await settled()
      for (const callback of deferred.splice(0)) callback()
    }
    stall()
    void log.rollSegment()
    await settled()
    append(log)
    // The disk completes each operation at once, but the broker sees only one result per iteration.
    while (log.durableEndOffset < log.endOffset) {
      resume()
      stall()
      await runSlowIteration()
    }
    expect(environment.monotonicMs()).toBeGreaterThan(4000)
    expect(logged).toEqual([])

    append(log)
    for (let count = 0; count < 110; count++) await runSlowIteration()
    expect(directory.health).toMatchObject({ isSlow: true, isStalled: true })
  })

  it('does not mistake a process pause for a disk stall', async () => {
    const { logged, log, directory, stall, advance, resume } = await createFixture()
    stall()
    append(log)
    await advance(1)
    await advance(0)
    resume()
    // The next check runs late, before the I/O completion is processed. The check after it finds nothing
    // pending.
    await advance(1)
    await advance(20)
    expect(logged).toEqual([])
    expect(log.durableEndOffset).toBe(2)
    await directory.close()
  })
})
