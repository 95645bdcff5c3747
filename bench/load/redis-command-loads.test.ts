import { expect, it } from 'vitest'
import { COMMANDS } from '../../src/extensions/keyspace/commands/command-table.ts'
import { withoutLoad } from './redis-command-loads.ts'

it('has a load for every command of the keyspace', () => {
  expect(withoutLoad([...COMMANDS.map(({ name }) => name.toUpperCase()), 'UNKNOWN'])).toEqual(['UNKNOWN'])
})
