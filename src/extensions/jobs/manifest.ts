import { RUN_MESSAGES_TOPIC } from '../../model/formats/service-records.ts'
import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { JOB_METRICS } from './metrics.ts'

/** The job queue service. Queues are sharded across its partitions by name. */
export const jobManifest = {
  name: 'jobs',
  partitionCount: 1,
  partitionsPerProcess: 1,
  memoryWeight: 39,
  callsTopics: [RUN_MESSAGES_TOPIC],
  resourceTypes: [{ name: 'queue', description: 'job queue name', order: 3 }],
  openApiTags: [
    {
      name: 'Jobs',
      description: 'Manage job queues, enqueue one-off jobs, and process them with workers.',
      order: 3,
    },
  ],
  metricsSection: {
    title: 'Jobs',
    prefix: 'jobs',
    intro: 'Each broker reports the queues that it leads. Counters start at 0 after a failover.',
  },
  memorySplit: { output: 3, responses: 3.4, fences: 0.4 },
  metrics: JOB_METRICS,
  sources: { reads: (topic) => topic === RUN_MESSAGES_TOPIC },
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    queue: true
  }
}
