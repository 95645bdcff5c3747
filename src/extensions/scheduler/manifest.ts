import type { ServiceManifest } from '../api/service-manifest.ts'

/** The cron scheduler. All schedules are stored in one partition. */
export const schedulerManifest = {
  name: 'scheduler',
  partitionCount: 1,
} satisfies ServiceManifest
