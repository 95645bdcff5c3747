import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { BrokerAdminBackend } from '../../../src/broker/startup/admin-backend.ts'
import { unlimitedScanner } from '../../../src/cli/dlq/unlimited-scanner.ts'
import type { HttpRequest } from '../../../src/endpoint/http-route.ts'
import { planOffsetReset } from '../../../src/kafka-client/admin/offset-reset.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { describeTransaction } from '../../../src/kafka-client/admin/transaction-admin.ts'
import { ignoreClientError, KafkaError } from '../../../src/kafka-client/client-error.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { commitOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { Redrive } from '../../../src/kafka-client/retries/redrive.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const WAIT = { timeout: 10_000 }

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start()
  kafka = await api.kafka()
  await createTopic(kafka, { name: 'target', partitions: 1, replicationFactor: 1 })
})
afterEach(() => void vi.restoreAllMocks())
afterAll(() => api.stop())

async function write(topic: string, count: number, fields = {}) {
  const records = Array.from({ length: count }, () => ({ value: '', ...fields }))
  expect((await api.call('POST', `/v1/topics/${topic}/records`, records)).status).toBe(200)
}

const pendingCount = async (topic: string) =>
  (await api.call('GET', `/v1/dead-letters/${topic}`)).body['pending']
const transactionState = async (topic: string) => (await describeTransaction(kafka, `${topic}.redrive`)).state
const redrive = (topic: string) =>
  new Redrive(kafka, topic, { to: 'target', scan: unlimitedScanner(kafka), shouldStop: () => false }).run()

/** Runs `action` once, between the next Kafka response of one type and the client's reaction to it. */
function afterResponse(name: string, action: () => Promise<unknown>): void {
  const { sendToNode } = Cluster.prototype
  const spy = vi.spyOn(Cluster.prototype, 'sendToNode')
  spy.mockImplementation(async function (this: Cluster, ...request) {
    if (request[1] === name) spy.mockRestore()
    const response = await sendToNode.apply(this, request)
    if (request[1] === name) await action()
    return response
  })
}

test('a redrive ends its transaction and stops if the client disconnects', async () => {
  await write('left', 300)
  const client = new AbortController()
  const audited = vi.spyOn(BrokerAdminBackend.prototype, 'recordChange')
  const closed = vi.spyOn(TransactionalProducer.prototype, 'close')
  afterResponse('AddOffsetsToTxn', () => {
    client.abort()
    return vi.waitUntil(() => (audited.mock.calls[0]![0] as HttpRequest).aborted.aborted, WAIT)
  })
  const response = fetch(`${api.httpUrl}/v1/dead-letters/left/redrive`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"to":"target"}',
    signal: client.signal,
  })
  await expect(response).rejects.toThrow('aborted')
  await vi.waitUntil(() => closed.mock.calls.length > 0, WAIT)
  await expect.poll(() => transactionState('left'), WAIT).toBe('CompleteCommit')
  expect(await pendingCount('left')).toBeGreaterThan(100)
})

test('a redrive aborts its transaction if it cannot commit its progress', async () => {
  await write('denied', 1)
  afterResponse('AddOffsetsToTxn', () =>
    Promise.reject(new KafkaError(ERROR_CODES.GROUP_AUTHORIZATION_FAILED, 'commit')),
  )
  await expect(redrive('denied')).rejects.toThrow(KafkaError)
  await expect.poll(() => transactionState('denied'), WAIT).toBe('CompleteAbort')
})

test('a fenced redrive does not overwrite the progress of its successor', async () => {
  await write('twice', 150)
  afterResponse('EndTxn', () => redrive('twice'))
  await redrive('twice').catch(ignoreClientError)
  expect(await pendingCount('twice')).toBe(0)
})

test('a reset to a time does not skip a newer record that arrives during the lookup', async () => {
  const timestampMs = Date.now()
  await write('quiet', 1, { timestamp: timestampMs - 1 })
  afterResponse('ListOffsets', () => write('quiet', 1, { timestamp: timestampMs }))
  const selections = [{ topic: 'quiet', partitions: null }]
  const { resets: plan } = await planOffsetReset(kafka, {
    groupId: 'late',
    target: { kind: 'timestamp', timestampMs },
    selections,
  })
  expect(plan).toMatchObject([{ after: 1, end: 2 }])
})

test('a list by lag is incomplete if the end of a partition is unavailable', async () => {
  await write('offline', 1)
  await commitOffsets(kafka, 'stuck', [{ topic: 'offline', partition: 0, offset: 0 }])
  // As if another broker led the partition: only then is its end read with ListOffsets.
  vi.spyOn(BrokerAdminBackend.prototype, 'localGroups').mockImplementationOnce(function (
    this: BrokerAdminBackend,
  ) {
    const groups = Array.from(this.localGroups(), (group) => ({ ...group, readLags: () => null }))
    return Object.assign(groups, { isComplete: true })
  })
  afterResponse('ListOffsets', () => Promise.reject(new KafkaError(ERROR_CODES.LEADER_NOT_AVAILABLE, 'list')))
  const list = async () => (await api.call('GET', '/v1/groups?sort=lag&topic=offline')).body
  expect(await list()).toMatchObject({ groups: [], complete: false })
  await expect.poll(list, WAIT).toMatchObject({ groups: [{ id: 'stuck' }], complete: true })
})

test('a stopped broker rejects the Kafka requests of a handler that is still running', async () => {
  const own = await AdminApi.start()
  onTestFinished(() => own.stop())
  const send = vi.spyOn(BrokerAdminBackend.prototype, 'send')
  await own.call('POST', '/v1/topics', { name: 'late' })
  await own.brokers.pop()!.stop()
  const [nodeId, caller, frame] = send.mock.calls[0]!
  const backend = send.mock.contexts[0] as BrokerAdminBackend
  await expect(backend.send(nodeId, caller, frame, new AbortController().signal)).rejects.toThrow(
    'shutting down',
  )
})
