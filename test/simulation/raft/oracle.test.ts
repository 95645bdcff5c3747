import { expect, it } from 'vitest'
import { ModelLog } from './model-log.ts'
import { Oracle } from './oracle.ts'

const MARKS = [{ term: 1, minor: 0, startOffset: 0, voters: ['a', 'b', 'c'], oldVoters: null }]
const BATCH = { value: 17, term: 1, baseOffset: 0, endOffset: 1 }
const logOf = (id: string, batches = [BATCH]): ModelLog =>
  new ModelLog(id, { marks: MARKS, batches }, () => 0)

it('requires a leader to have the entries committed in earlier terms only', () => {
  const oracle = new Oracle()
  oracle.elected('a', 3, logOf('a'))
  oracle.committed('a', { term: 3, minor: 0, offset: 1 }, logOf('a'))
  // The deciding vote for b was delayed.
  oracle.elected('b', 2, logOf('b', []))
  expect(() => oracle.elected('c', 4, logOf('c', []))).toThrow('c leads in term 4 without 17 at offset 0')
})
