import { expect, it } from 'vitest'
import { partitionOfKey } from '../../state-machine/partition-of-key.ts'
import { COUNTER_MACHINE_KEYS, COUNTER_PARTITION_COUNT, counterMachineKey } from './counter-name.ts'

it('has one routing key per state machine and spreads counters over all of them', () => {
  const machines = COUNTER_MACHINE_KEYS.map((key) => partitionOfKey(key, COUNTER_PARTITION_COUNT))
  expect(machines.toSorted()).toEqual(Array.from({ length: COUNTER_PARTITION_COUNT }, (_, index) => index))
  const keys = new Set(Array.from({ length: 50 }, (_, index) => counterMachineKey('web', `page ${index}`)))
  expect([...keys].toSorted()).toEqual(COUNTER_MACHINE_KEYS)
})
