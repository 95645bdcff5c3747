import { expect, it } from 'vitest'
import { throughCodecs } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import { type Uuid, uuidToString } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { AccessCounters } from '../../../security/audit/access-counters.ts'
import { AuditLog } from '../../../security/audit/audit-log.ts'
import type { GuardsFor, Handler, RequestContext } from '../../net/handler.ts'
import { withChangeAuditing } from './change-auditing.ts'

const CLIENT = { principal: { name: 'alice', scope: null }, clientHost: '10.0.0.1', listenerName: 'IN' }
const ID = 'sixteen letters.' as Uuid

function createAuditLog() {
  const written: object[] = []
  const audit = new AuditLog({
    write: (records) => {
      written.push(...records.map(({ value }) => JSON.parse(String(value)) as object))
      return Promise.resolve(true)
    },
    nodeId: 1,
    sampleEvery: 0,
    environment: new ManualEnvironment(),
    logger: silentLogger,
    counters: new AccessCounters(),
  })
  return { audit, written }
}

it('audits a change with its resource names and all errors in the response', async () => {
  const { audit, written } = createAuditLog()
  const guards = withChangeAuditing<GuardsFor<'DeleteTopics'>>(null, audit)
  const topicResult = (name: string | null, errorCode: number) => ({
    name,
    topicId: ID,
    errorCode,
    errorMessage: null,
  })
  const handler: Handler<'DeleteTopics'> = () => ({
    throttleTimeMs: 0,
    responses: [topicResult('a', 0), topicResult(null, ERROR_CODES.UNKNOWN_TOPIC_ID), topicResult('b', 0)],
  })
  const guarded: Handler<'DeleteTopics'> = (request, context) =>
    guards.DeleteTopics(request, context, handler)
  const topics = [
    { name: 'a', topicId: ID },
    { name: null, topicId: ID },
  ]
  await throughCodecs(guarded, 'DeleteTopics', 6, { topics, topicNames: [], timeoutMs: 0 }, CLIENT)
  await audit.close()
  expect(written).toMatchObject([
    {
      user: 'alice',
      host: '10.0.0.1',
      listener: 'IN',
      api: 'DeleteTopics',
      names: ['a', uuidToString(ID)],
      errors: ['UNKNOWN_TOPIC_ID'],
      allowed: true,
    },
  ])
})

it.each(['AlterShareGroupOffsets', 'DeleteShareGroupOffsets'] as const)('audits %s', async (api) => {
  const { audit, written } = createAuditLog()
  const guard = withChangeAuditing<GuardsFor<typeof api>>(null, audit)[api]
  const denial = {
    throttleTimeMs: 0,
    errorCode: ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
    errorMessage: null,
    responses: [],
  }
  await guard(
    { groupId: 'g', topics: [{ topicName: 't', partitions: [] }] },
    { connection: CLIENT } as RequestContext,
    () => denial,
  )
  await audit.close()
  expect(written).toMatchObject([{ api, names: ['g', 't'], allowed: false }])
})
