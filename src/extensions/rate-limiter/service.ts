import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { rlsGrpcMethod } from './envoy/rls-handler.ts'
import { rlsJsonRoute } from './envoy/rls-json-route.ts'
import { homeRoutes } from './http/home-routes.ts'
import { limiterRoutes } from './http/routes.ts'
import { LimitChecker } from './local/limit-checker.ts'
import { probeHome } from './local/linked-domain.ts'
import { rateLimiterManifest } from './manifest.ts'
import { limitCheckCommand, throttleCommand } from './resp/resp-commands.ts'
import { COMPACT_CHECKS } from './state/compact-checks.ts'
import {
  type LimiterCommand,
  type LimiterEvent,
  LimiterMachine,
  type LimiterReply,
} from './state/limiter-machine.ts'
import { startDefinitionCopier } from './worker/definition-copier.ts'

/**
 * The rate limiter service, with HTTP, gRPC and RESP endpoints. A domain (namespace) is stored in one
 * partition, unless it is partitioned by key.
 */
export const rateLimiterService = defineService<
  LimiterCommand,
  LimiterEvent,
  LimiterReply,
  never,
  LimiterMachine
>({
  ...rateLimiterManifest,
  codec: messagePackCodec(),
  compactForm: COMPACT_CHECKS,
  createMachine: (_timerQueue, tokenFloor, { state }, timeline, shard) =>
    new LimiterMachine(state, shard, tokenFloor, timeline),
  isBackground: ({ kind }) => kind === 'sync-usage',
  startWorker: ({ partitioning }, { environment }, port) =>
    startDefinitionCopier(partitioning, port, environment),
  endpoints: (port) => {
    const limits = new LimitChecker(port)
    return {
      routes: [...limiterRoutes(port, limits), ...homeRoutes(port, limits), rlsJsonRoute(limits)],
      links: { sync: async (home) => limits.linkedDomain(home).refresh(), probe: probeHome },
      methods: [rlsGrpcMethod(limits)],
      commands: [throttleCommand(port), limitCheckCommand(limits)],
    }
  },
})
