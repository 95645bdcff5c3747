import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../base/uuid.ts'
import type { MetadataCommand } from '../metadata/metadata-command.ts'
import { isOutcomeOf } from './metadata-outcome-codec.ts'

const OK = { errorCode: 0, message: null }
const TOPIC = { id: ZERO_UUID, name: 't', configs: [], partitionCount: 1, partition: { replicas: [1] } }

function accepts(command: MetadataCommand, fields: object): boolean {
  return isOutcomeOf(command, { kind: command.kind, ...fields })
}

it('rejects a malformed block of producer IDs, and the outcome of another command', () => {
  const command = { kind: 'allocate-producer-ids', brokerId: 1 } as const
  const block = { first: 0, count: 1000 }
  expect(accepts(command, { block })).toBe(true)
  expect(accepts(command, { block: 1.5 })).toBe(false)
  expect(accepts(command, { block, kind: 'fence-broker' })).toBe(false)
})

it('requires one complete result for each topic', () => {
  const command = { kind: 'delete-topics', topics: [{ name: 't' }] } as const
  for (const topic of [TOPIC, null]) expect(accepts(command, { topics: [{ ...OK, topic }] })).toBe(true)
  for (const topics of [[], [OK], [{ ...OK, topic: { ...TOPIC, partitionCount: 2 ** 40 } }]])
    expect(accepts(command, { topics })).toBe(false)
})
