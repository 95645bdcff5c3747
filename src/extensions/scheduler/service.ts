import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { jobRoutes } from '../jobs/http/job-routes.ts'
import { QueueFacade } from '../jobs/http/queue-facade.ts'
import { queueRoutes } from '../jobs/http/queue-routes.ts'
import { runRoutes } from './http/run-routes.ts'
import { scheduleRoutes } from './http/schedule-routes.ts'
import { MACHINE_KEY, SchedulerFacade } from './http/scheduler-facade.ts'
import { schedulerManifest } from './manifest.ts'
import type { SchedulerCommand, SchedulerEvent, SchedulerQuery, SchedulerReply } from './state/commands.ts'
import { SchedulerMachine } from './state/scheduler-machine.ts'

/** The cron scheduler service. All schedules are stored in one partition. See docs/guides/scheduling.md. */
export const scheduler = defineService<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>({
  ...schedulerManifest,
  codec: messagePackCodec(),
  createMachine: (timerQueue, tokenFloor, memory) => new SchedulerMachine(timerQueue, tokenFloor, memory),
  cancellationOf: (command) =>
    command.kind === 'poll' && command.take !== undefined
      ? { kind: 'withdraw', queue: command.queue, takeId: command.take.id }
      : null,
  routes(port) {
    const schedules = new SchedulerFacade(port)
    const queues = new QueueFacade(port, MACHINE_KEY)
    return [
      ...scheduleRoutes(schedules),
      ...runRoutes(schedules),
      ...queueRoutes(queues),
      ...jobRoutes(queues),
    ]
  },
})
