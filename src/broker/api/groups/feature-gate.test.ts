import { expect, it } from 'vitest'
import { API_TABLE } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { GROUP_PROTOCOLS_LEVEL, RELEASE_FEATURE } from '../../metadata/features.ts'
import type { GuardsFor, RequestContext } from '../../net/handler.ts'
import { withFeatureGate } from './feature-gate.ts'

it.each([
  ['the level is not finalized', GROUP_PROTOCOLS_LEVEL - 1, 'UNSUPPORTED_VERSION'],
  ['only the local metadata lacks the level', GROUP_PROTOCOLS_LEVEL, 'NONE'],
  ['the controller is unavailable', null, 'COORDINATOR_NOT_AVAILABLE'],
] as const)('responds to a heartbeat when %s', async (_, controllerLevel, error) => {
  const levels = new Map<string, number>()
  const pass = async () => {
    if (controllerLevel !== null) levels.set(RELEASE_FEATURE, controllerLevel)
    return controllerLevel !== null
  }
  const guards = withFeatureGate<GuardsFor<'ShareGroupHeartbeat'>>(null, {
    image: { levels },
    barrier: { pass },
  })
  const request = { groupId: 'g', memberId: 'm', memberEpoch: 0, rackId: null, subscribedTopicNames: ['t'] }
  const response = guards.ShareGroupHeartbeat(request, {} as RequestContext, () =>
    API_TABLE.ShareGroupHeartbeat.defaultResponse(),
  )
  expect(await response).toMatchObject({ errorCode: ERROR_CODES[error] })
})
