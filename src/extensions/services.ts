import type { BuiltInService } from '../state-machine/service/define-service.ts'
import { counterService } from './counters/service.ts'
import { delayedService } from './delayed/service.ts'
import { lockService } from './locks/service.ts'
import { rateLimiterService } from './rate-limiter/service.ts'
import { scheduler } from './scheduler/service.ts'
import { webhooks } from './webhooks/service.ts'

/**
 * The built-in services that every broker hosts. To add a service, create its folder and list it here (see
 * docs/internals/services.md).
 */
export const BUILT_IN_SERVICES: readonly BuiltInService[] = [
  rateLimiterService,
  counterService,
  lockService,
  delayedService,
  scheduler,
  webhooks,
]
