import { expect, it } from 'vitest'
import type { Owner } from '../../../model/security/owner.ts'
import type { Batch, Pipeline } from './keyspace-command.ts'
import { packBatch, unpackBatch } from './packed-batch.ts'

it('lists a repeated caller once, and never gives a pipeline the permissions of another', () => {
  const ann = { name: 'ann', clientHost: '10.0.0.1' }
  const callers: Owner[] = [
    ann,
    { ...ann },
    { ...ann, scope: [] },
    ann,
    { ...ann, clientHost: '10.0.0.2' },
    { name: 'bob', clientHost: '10.0.0.2' },
  ]
  const pipelines = callers.map(
    (caller, database): Pipeline => ({
      caller,
      database,
      isResp3: database > 1,
      requests: [['get', `k${database}`]],
    }),
  )
  const batch: Batch = {
    kind: 'batch',
    sender: 'a',
    sequence: 1,
    followsFailure: false,
    leaderId: null,
    pipelines: [...pipelines, { ...pipelines[5]!, isDeferred: true }],
  }
  expect(packBatch(batch).callers).toHaveLength(5)
  expect(unpackBatch(packBatch(batch))).toStrictEqual(batch)
})
