import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { AccessCounters } from '../../security/audit/access-counters.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import { LoginRecorder } from './login-recorder.ts'

it('counts a failed login as recent for 15 minutes', () => {
  const environment = new ManualEnvironment()
  const settings = { options: { get: () => 0 }, environment, logger: silentLogger }
  const recorder = new LoginRecorder(settings as unknown as BrokerSettings, new AccessCounters(), null)
  const counts = []
  for (const listener of ['HTTP', 'RESP'] as const) {
    recorder.recordEndpointFailure(listener, '10.0.0.1', 'ann')
    counts.push(recorder.recentFailureCount)
    environment.advance(10 * 60_000)
  }
  expect([...counts, recorder.recentFailureCount]).toEqual([1, 2, 1])
})
