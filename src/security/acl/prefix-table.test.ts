import { expect, it } from 'vitest'
import { extendPrefixHash, PrefixTable } from './prefix-table.ts'

it('finds and deletes prefixes with colliding hashes independently', () => {
  // Short strings that collide under this hash function.
  const prefixes = ['AaAa', 'AaBB', 'BBAa', 'BBBB']
  const hash = extendPrefixHash(0, 'AaAa', 0, 4)
  expect(prefixes.map((prefix) => extendPrefixHash(0, prefix, 0, 4))).toEqual(prefixes.map(() => hash))
  const table = new PrefixTable<number>()
  for (const [value, prefix] of prefixes.entries()) table.set(prefix, value)
  table.set('AaBB', null)
  table.set('BBBB', 7)
  expect(prefixes.map((prefix) => table.find(`${prefix}-x`, 4, hash))).toEqual([0, null, 2, 7])
  expect(table.lengths).toEqual([4])
  for (const prefix of prefixes) table.set(prefix, null)
  expect([table.get('AaAa'), table.lengths]).toEqual([null, []])
})
