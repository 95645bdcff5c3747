import { expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { tagOfUser } from '../../../src/model/security/producer-tags.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultInitProducerIdRequest } from '../../../src/protocol/generated/index.ts'
import { tagOfProducer } from '../../../src/protocol/producer-id-tag.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { startAclBroker } from './acl-broker.ts'
import { connectAs } from './connect-as.ts'

const firstBatchOf = (producerId: number) => batchOf(['v'], { producerId, producerEpoch: 0, baseSequence: 0 })

it("tags producer IDs with their user, and rejects another user's in a crowded partition", async () => {
  const broker = await startAclBroker({ 'allow.everyone.if.no.acl.found': 'true' })
  const admin = await connectAs(broker.port, 'admin')
  const bob = await connectAs(broker.port, 'bob')
  onTestFinished(() => broker.stop())
  await createTopics(admin, ['orders'])
  const init = { ...defaultInitProducerIdRequest(), transactionalId: null }
  const { producerId } = await admin.call('InitProducerId', 4, init)
  const transactional = new TransactionalClient(bob, 'writer')
  await transactional.findCoordinators('group')
  await transactional.init()
  expect([producerId, transactional.producerId].map(tagOfProducer)).toEqual(['admin', 'bob'].map(tagOfUser))

  const partitionData = Array.from({ length: 10_001 }, (_, forged) => ({
    index: 0,
    records: firstBatchOf(producerId + 1 + forged),
  }))
  const topicData = [{ name: 'orders', topicId: ZERO_UUID, partitionData }]
  const { responses } = await bob.call('Produce', 9, {
    transactionalId: null,
    acks: 1,
    timeoutMs: 30_000,
    topicData,
  })
  expect(responses[0]!.partitionResponses.slice(-2)).toMatchObject([
    { errorCode: 0 },
    { errorCode: ERROR_CODES.INVALID_PRODUCER_ID_MAPPING },
  ])
  expect(await produce(admin, 'orders', firstBatchOf(producerId))).toMatchObject({ errorCode: 0 })
  expect(await produce(bob, 'orders', batchOf(['without an ID']))).toMatchObject({ errorCode: 0 })
})
