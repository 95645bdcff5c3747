import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { MetadataState } from '../../metadata/metadata-image.ts'
import { ReadBarrier } from '../../metadata/read-barrier.ts'
import { BrokerOptions } from '../../options/broker-options.ts'
import { DeadLetterRouter } from './dead-letter-router.ts'

it.each([
  [true, null],
  [false, 'the controller is unavailable'],
])('drops dead letters only if current metadata lacks their topic (quorum: %s)', async (hasQuorum, route) => {
  const image = new MetadataState('cluster', 1)
  const barrier = new ReadBarrier(
    image,
    new ManualEnvironment(),
    async () => hasQuorum,
    () => hasQuorum,
  )
  const options = BrokerOptions.from({ 'log.dirs': '/data' })
  const router = new DeadLetterRouter({ options, metadata: { image, barrier } } as never)
  expect(await router.route({ groupId: 'g', topicId: ZERO_UUID, partition: 0 }, [])).toBe(route)
})
