import { expect, it } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { RejectedConnectionLog } from './rejected-connection-log.ts'

it('logs a repeated rejection once every ten minutes per host and reason', () => {
  const environment = new ManualEnvironment()
  const { logger, lines } = recordingLogger('info')
  const rejectionLog = new RejectedConnectionLog(new LogThrottle(logger, environment), environment)
  for (let port = 1000; port < 1010; port++) rejectionLog.record(`10.0.0.1:${port}`, 'node 1 is elsewhere')
  expect(lines.length).toBe(1)
  rejectionLog.record('10.0.0.2:1000', 'node 1 is elsewhere')
  rejectionLog.record('10.0.0.1:1000', 'another secret')
  expect(lines.length).toBe(3)
  environment.advance(600_000)
  rejectionLog.record('10.0.0.1:2000', 'node 1 is elsewhere')
  expect(lines.length).toBe(4)
  expect(lines[3]).toContain('9')
})
