import { describe, expect, it } from 'vitest'
import { KeyHistory, tableOf } from './key-history.ts'

const history = new KeyHistory()
history.wrote('kept', 'one', 'committed')
history.wrote('kept', 'two', 'unknown')
history.wrote('deleted', 'secret', 'committed')
history.wrote('deleted', null, 'committed')
history.wrote('aborted', 'never', 'aborted')

const check = (table: Record<string, string>) => () => history.check('b1', new Map(Object.entries(table)))

describe('KeyHistory', () => {
  it('accepts both results of a commit with an unknown outcome', () => {
    expect(check({ kept: 'one' })).not.toThrow()
    expect(check({ kept: 'two' })).not.toThrow()
  })

  it('finds a lost key, a revived key and an aborted value', () => {
    expect(check({})).toThrow('key kept is absent, but must be one or two')
    expect(check({ kept: 'one', deleted: 'secret' })).toThrow('key deleted is secret, but must be absent')
    expect(check({ kept: 'one', aborted: 'never' })).toThrow('key aborted is never, but must be absent')
  })

  it('applies records and tombstones in offset order', () => {
    const records = [
      { offset: 0, key: 'a', value: '1', isTombstone: false },
      { offset: 1, key: 'b', value: '2', isTombstone: false },
      { offset: 2, key: 'a', value: '', isTombstone: true },
    ]
    expect([...tableOf(records)]).toEqual([['b', '2']])
  })
})
