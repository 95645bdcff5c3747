import { RUN_MESSAGES_TOPIC, RUNS_TOPIC, WEBHOOK_CALLS_TOPIC } from '../../model/formats/service-records.ts'
import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { SCHEDULER_METRICS } from './metrics.ts'

/** The cron scheduler. Its one partition stores all schedules. */
export const schedulerManifest = {
  name: 'scheduler',
  partitionCount: 1,
  memoryWeight: 14,
  historyTopic: RUNS_TOPIC,
  callsTopics: [WEBHOOK_CALLS_TOPIC, RUN_MESSAGES_TOPIC],
  resourceTypes: [{ name: 'schedule', description: 'schedule name', order: 3 }],
  openApiTags: [{ name: 'Schedules', description: 'Manage cron schedules and their runs.', order: 3 }],
  metricsSection: {
    title: 'Schedules',
    prefix: 'schedule',
    intro: 'The broker that leads the scheduler reports these metrics.',
  },
  memorySplit: { responses: 3, fences: 0.5 },
  metrics: SCHEDULER_METRICS,
  sources: { reads: (topic) => topic === RUN_MESSAGES_TOPIC },
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    schedule: true
  }
}
