import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import {
  NO_VALUES,
  type PartitionId,
  type ServiceContext,
} from '../../../src/state-machine/service/service-machine.ts'

/**
 * Builds the context for a service's `decide`. Every record is routed to `target`; null means that the topic
 * does not exist.
 */
export function fakeServiceContext(wallMs = 0, target: PartitionId | null = null): ServiceContext {
  return {
    wallMs,
    monotonicMs: 0,
    featureLevel: RELEASE_LEVEL_MAX,
    uniqueId: () => 'unique',
    random: () => 0,
    principal: null,
    routeOf: () => target ?? 'no-topic',
    denialOf: () => null,
    sourceOwner: () => undefined,
    storesReply: () => false,
    itemReplyOf: () => undefined,
    isBlocked: () => false,
    isOutputFull: () => false,
    hasPendingEffects: () => false,
    positionOf: () => null,
    topicIdOf: () => null,
    // V8 builds this object many times faster if the spread comes last.
    ...NO_VALUES,
  }
}
