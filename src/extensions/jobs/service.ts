import { defineService } from '../../state-machine/service/define-service.ts'
import { jobRoutes, jobRows } from './http/job-routes.ts'
import { queueRoutes } from './http/queue-routes.ts'
import { jobManifest } from './manifest.ts'
import { runMessageDigest } from './run-messages.ts'
import { jobCodec } from './state/job-codec.ts'
import type { DispatchCommand, JobCommand, JobQuery, JobReply, QueueLookup } from './state/job-commands.ts'
import { JobMachine } from './state/job-machine.ts'
import type { QueueEvent } from './state/queue-store.ts'

/** The job queue service. The routing key of a request is the name of its queue. See docs/guides/jobs.md. */
export const jobService = defineService<
  JobCommand | DispatchCommand,
  QueueEvent,
  JobReply,
  JobQuery | QueueLookup
>({
  ...jobManifest,
  codec: jobCodec(),
  sources: {
    ...jobManifest.sources,
    createDigest: (_topic, partitionOf) =>
      runMessageDigest((queue) => (queue === null ? null : partitionOf(queue))),
  },
  createMachine: (timerQueue, tokenFloor, memory, _timeline, shard) =>
    new JobMachine(timerQueue, tokenFloor, memory, shard),
  cancellationOf: (command) =>
    command.kind === 'poll' && command.take !== undefined
      ? { kind: 'withdraw', queue: command.queue, takeId: command.take.id }
      : null,
  endpoints: (port) => ({ rowKinds: [jobRows(port)] }),
  routes: (port) => [...queueRoutes(port), ...jobRoutes(port)],
})
