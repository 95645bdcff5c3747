import type { BuiltInService } from '../state-machine/service/define-service.ts'
import type { ServiceManifest } from './api/service-manifest.ts'
import { counterManifest } from './counters/manifest.ts'
import { counterService } from './counters/service.ts'
import { delayedManifest } from './delayed/manifest.ts'
import { delayedService } from './delayed/service.ts'
import { lockManifest } from './locks/manifest.ts'
import { lockService } from './locks/service.ts'
import { rateLimiterManifest } from './rate-limiter/manifest.ts'
import { rateLimiterService } from './rate-limiter/service.ts'
import { schedulerManifest } from './scheduler/manifest.ts'
import { scheduler } from './scheduler/service.ts'
import { webhookManifest } from './webhooks/manifest.ts'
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

/** The manifests of the built-in services. */
export const SERVICE_MANIFESTS: readonly ServiceManifest[] = [
  rateLimiterManifest,
  counterManifest,
  lockManifest,
  delayedManifest,
  schedulerManifest,
  webhookManifest,
]
