import { RUNS_TOPIC } from '../../model/formats/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../model/formats/scheduled-webhook-records.ts'
import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { JOB_METRICS } from '../jobs/metrics.ts'
import { SCHEDULER_METRICS } from './metrics.ts'

/** The cron scheduler. Its one partition stores all schedules and job queues. */
export const schedulerManifest = {
  name: 'scheduler',
  partitionCount: 1,
  memoryWeight: 50,
  historyTopic: RUNS_TOPIC,
  callsTopic: WEBHOOK_CALLS_TOPIC,
  resourceTypes: [
    { name: 'schedule', description: 'schedule name', order: 3 },
    { name: 'queue', description: 'job queue name', order: 3 },
  ],
  openApiTags: [
    {
      name: 'Schedules',
      description: 'Manage cron schedules and their runs.',
      order: 3,
    },
    {
      name: 'Jobs',
      description: 'Manage job queues, enqueue one-off jobs, and process them with workers.',
      order: 3,
    },
  ],
  metricsSection: {
    title: 'Schedules and jobs',
    prefix: '(schedule|jobs)',
    intro:
      'The broker that leads the scheduler reports these metrics. Job counters start at 0 after a failover.',
  },
  memorySplit: { backlog: 70, outbox: 4.5, responses: 2.4, fences: 0.3 },
  metrics: [...SCHEDULER_METRICS, ...JOB_METRICS],
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    schedule: true
    queue: true
  }
}
