import { packedEvents } from '../../machine/system/packed-events.ts'
import { defineSystem } from '../../machine/system/system.ts'
import { rlsMethod } from './envoy/rls-method.ts'
import { rlsRoute } from './envoy/rls-route.ts'
import { LIMIT_METRICS } from './limit-metrics.ts'
import { LocalLimits } from './local/local-limits.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine, type LimiterReply } from './machine.ts'
import { checkCommand } from './resp/check-command.ts'
import { throttleCommand } from './resp/throttle-command.ts'
import { limiterRoutes } from './routes.ts'

/** The rate limiter: the limits of a domain, and their use, are in one partition. */
export const rateLimiter = defineSystem<LimiterCommand, LimiterEvent, LimiterReply>({
  name: 'rate-limiter',
  partitionCount: 4,
  codec: packedEvents(),
  memorySplit: { responses: 10, outbox: 3, cache: 10 },
  begin: (_agenda, _leastToken, { state }) => new LimiterMachine(state),
  metrics: LIMIT_METRICS,
  faces: (port) => {
    const limits = new LocalLimits(port)
    return {
      routes: [...limiterRoutes(port, limits), rlsRoute(limits)],
      methods: [rlsMethod(limits)],
      commands: [throttleCommand(port), checkCommand(limits)],
    }
  },
})
