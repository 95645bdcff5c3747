import { expect, it, onTestFinished } from 'vitest'
import {
  converse,
  firstDifference,
  RECORDING,
  recordedResponses,
  startMillrace,
  WORKLOAD_NAMES,
} from './compare.ts'

it.each(WORKLOAD_NAMES)('responds like Kafka in the %s workload', async (name) => {
  const broker = await startMillrace()
  onTestFinished(() => broker.stop())
  const exchanges = await converse(broker, name, RECORDING.seed)
  expect(recordedResponses(name).length).toBeGreaterThan(100)
  expect(firstDifference(exchanges, recordedResponses(name), 5)).toBeNull()
})
