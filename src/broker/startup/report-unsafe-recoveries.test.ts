import { expect, it } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { AccessCounters } from '../../security/audit/access-counters.ts'
import { AuditLog } from '../../security/audit/audit-log.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { recordUnsafeRecovery } from '../../storage/inspection/unsafe-recovery-history.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { reportUnsafeRecoveries } from './report-unsafe-recoveries.ts'

it('reports an unsafe recovery once to the broker log and the audit log', async () => {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/data')
  const environment = new ManualEnvironment()
  const { logger, lines } = recordingLogger('warn')
  const audited: object[] = []
  const audit = new AuditLog({
    write: async (records) => {
      audited.push(...records.map(({ value }) => JSON.parse(String(value))))
      return true
    },
    nodeId: 1,
    sampleEvery: 0,
    environment,
    logger,
    counters: new AccessCounters(),
  })
  const partitions = [{ topic: 'orders', partition: 0, endOffset: 17, abandonedBrokers: [2, 3] }]
  await recordUnsafeRecovery(fileSystem, '/data', { atMs: 0, user: 'root', partitions })
  const settings = { options: BrokerOptions.from({}), fileSystem, environment, logger }
  await reportUnsafeRecoveries(settings, '/data', audit)
  environment.advance(10_000)
  await settled(5)
  await reportUnsafeRecoveries(settings, '/data', audit)
  environment.advance(10_000)
  await settled(5)
  expect(lines).toEqual([expect.stringContaining('were recovered with unsafe-recover')])
  expect(audited).toEqual([
    expect.objectContaining({
      event: 'change',
      api: 'unsafe-recover',
      user: 'root',
      names: ['1970-01-01T00:00:00.000Z', 'orders-0 up to offset 17, dropped the replica on broker 2 and 3'],
    }),
  ])
})
