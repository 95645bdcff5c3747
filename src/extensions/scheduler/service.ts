import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { jobRoutes } from './http/job-routes.ts'
import { QueueFacade } from './http/queue-facade.ts'
import { queueRoutes } from './http/queue-routes.ts'
import { runRoutes } from './http/run-routes.ts'
import { scheduleRoutes } from './http/schedule-routes.ts'
import { SchedulerFacade } from './http/scheduler-facade.ts'
import { scheduleWorkerRoutes } from './http/worker-routes.ts'
import { schedulerManifest } from './manifest.ts'
import type { SchedulerCommand, SchedulerEvent, SchedulerQuery, SchedulerReply } from './state/commands.ts'
import { SchedulerMachine } from './state/scheduler-machine.ts'

/** The cron scheduler service. All schedules are stored in one partition. See docs/guides/scheduling.md. */
export const scheduler = defineService<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>({
  ...schedulerManifest,
  codec: messagePackCodec(),
  createMachine: (timerQueue, tokenFloor, memory) => new SchedulerMachine(timerQueue, tokenFloor, memory),
  cancellationOf(command) {
    const withdraw = (worker: string, leaseRequestId: string) =>
      ({ kind: 'work', work: { kind: 'withdraw', worker, leaseRequestId } }) as const
    if (command.kind === 'poll' && command.take !== undefined) return withdraw(command.queue, command.take.id)
    if (command.kind !== 'work' || command.work.kind !== 'take') return null
    return withdraw(command.work.request.worker, command.work.request.id)
  },
  routes(port) {
    const schedules = new SchedulerFacade(port)
    const queues = new QueueFacade(port, schedules)
    return [
      ...scheduleRoutes(schedules),
      ...runRoutes(schedules),
      ...scheduleWorkerRoutes(schedules),
      ...queueRoutes(queues),
      ...jobRoutes(queues),
    ]
  },
})
