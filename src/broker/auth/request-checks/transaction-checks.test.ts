import { expect, it } from 'vitest'
import { API_TABLE } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { RequestContext } from '../../net/handler.ts'
import type { RequestCheckDependencies } from './request-check.ts'
import { TRANSACTION_CHECKS } from './transaction-checks.ts'

it('quickly denies many partitions of topics whose names are too long for V8 to hash', () => {
  const api = API_TABLE.AddPartitionsToTxn
  const dependencies = {
    authorizer: { allows: (_caller, _operation, type, _name): boolean => type !== 'topic' },
  } as RequestCheckDependencies
  const guard = TRANSACTION_CHECKS.AddPartitionsToTxn(dependencies, api)
  const v3AndBelowTopics = Array.from({ length: 64 }, (_, index) => ({
    name: String(index).padStart(32_000, 't'),
    partitions: new Array<number>(index === 0 ? 19_000 : 0).fill(0),
  }))
  const request = { ...api.defaultRequest(), v3AndBelowTopics }
  const start = process.cpuUsage()
  const response = guard(request, { apiVersion: 3 } as RequestContext, () => api.defaultResponse())
  expect(process.cpuUsage(start).user / 1000).toBeLessThan(500)
  expect(response).toHaveProperty(
    'resultsByTopicV3AndBelow.0.resultsByPartition.0.partitionErrorCode',
    ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  )
})
