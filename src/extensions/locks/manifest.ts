import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { LOCK_METRICS } from './lock-metrics.ts'

/** The distributed lock service. Locks are sharded across its partitions by name. */
export const lockManifest = {
  name: 'locks',
  partitionCount: 4,
  partitionsPerProcess: 3,
  memoryWeight: 5,
  resourceTypes: [{ name: 'lock', description: 'lock name', order: 5 }],
  openApiTags: [
    {
      name: 'Locks',
      description: 'Acquire, renew and release distributed locks with leases and fencing tokens.',
      order: 5,
    },
  ],
  metricsSection: { title: 'Locks', prefix: 'lock', intro: 'Each broker reports the locks that it leads.' },
  memorySplit: { responses: 30, output: 0 },
  metrics: LOCK_METRICS,
  issuesFencingTokens: true,
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    lock: true
  }
}
