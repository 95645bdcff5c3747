import { expect, it } from 'vitest'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import { planOffsets } from './group-sync.ts'

const at = (offset: number, fields = {}) => ({ topic: 't', partition: 0, offset, metadata: '', ...fields })
const copy = (offset: number) => at(offset, { isCopied: true })

it.each([
  ['copies a new offset', [at(5)], [], { commits: [copy(5)] }],
  ['limits it to the end of the mirror', [at(50)], [], { commits: [copy(10)] }],
  ['turns an equal local offset into a copy', [at(5)], [at(5)], { equal: [copy(5)] }],
  ['leaves a local offset that only equals the end of the mirror', [at(50)], [at(10)], {}],
  ['leaves an equal copy', [at(5)], [copy(5)], {}],
  ['follows a reset with its own copy', [at(2)], [copy(5)], { commits: [copy(2)] }],
  ['reports that it moves a local offset', [at(7)], [at(5)], { commits: [copy(7)], moved: [at(5)] }],
  ['keeps a local offset that is ahead', [at(2)], [at(5)], { ahead: [at(5)] }],
  ['finds a copy whose original is gone', [], [copy(5)], { stale: [copy(5)] }],
  ['ignores a local offset that the source lacks', [], [at(5)], {}],
  ['ignores other partitions', [at(1, { partition: 1 })], [{ ...copy(5), partition: 2 }], {}],
])('%s', (_, source, local, expected) => {
  const plan = planOffsets(source, local, new Map([[partitionKey('t', 0), 10]]))
  expect(plan).toEqual({ commits: [], moved: [], ahead: [], equal: [], stale: [], ...expected })
})
