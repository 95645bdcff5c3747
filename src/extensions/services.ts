import type { ServiceManifest } from '../model/service-manifest.ts'
import type { BuiltInService, HostingManifest } from '../state-machine/service/define-service.ts'
import { counterManifest } from './counters/manifest.ts'
import { delayedManifest } from './delayed/manifest.ts'
import { jobManifest } from './jobs/manifest.ts'
import { keyspaceManifest } from './keyspace/manifest.ts'
import { lockManifest } from './locks/manifest.ts'
import { rateLimiterManifest } from './rate-limiter/manifest.ts'
import { relayManifest } from './relay/manifest.ts'
import { schedulerManifest } from './scheduler/manifest.ts'
import { webhookManifest } from './webhooks/manifest.ts'

/** A built-in service's manifest, and the function that imports its code. */
interface ServiceEntry {
  readonly manifest: HostingManifest
  load(): Promise<BuiltInService>
}

/**
 * The built-in services that every broker hosts. To add a service, create its folder and list it here (see
 * docs/internals/services.md). The broker calls `load` when the service is first used.
 */
export const SERVICES: readonly ServiceEntry[] = [
  {
    manifest: rateLimiterManifest,
    load: async () => (await import('./rate-limiter/service.ts')).rateLimiterService,
  },
  { manifest: counterManifest, load: async () => (await import('./counters/service.ts')).counterService },
  { manifest: lockManifest, load: async () => (await import('./locks/service.ts')).lockService },
  { manifest: delayedManifest, load: async () => (await import('./delayed/service.ts')).delayedService },
  { manifest: schedulerManifest, load: async () => (await import('./scheduler/service.ts')).scheduler },
  { manifest: jobManifest, load: async () => (await import('./jobs/service.ts')).jobService },
  { manifest: webhookManifest, load: async () => (await import('./webhooks/service.ts')).webhooks },
  { manifest: keyspaceManifest, load: async () => (await import('./keyspace/service.ts')).keyspaceService },
  { manifest: relayManifest, load: async () => (await import('./relay/service.ts')).relayService },
]

/** The manifests of the built-in services. */
export const SERVICE_MANIFESTS: readonly ServiceManifest[] = SERVICES.map(({ manifest }) => manifest)
