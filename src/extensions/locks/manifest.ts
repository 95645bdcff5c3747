import type { ServiceManifest } from '../api/service-manifest.ts'

/** The distributed lock service. Locks are sharded across its partitions by name. */
export const lockManifest = {
  name: 'locks',
  partitionCount: 4,
} satisfies ServiceManifest
