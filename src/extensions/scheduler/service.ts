import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { runMessageDigest } from '../jobs/run-messages.ts'
import { runRoutes } from './http/run-routes.ts'
import { scheduleRoutes } from './http/schedule-routes.ts'
import { SchedulerFacade } from './http/scheduler-facade.ts'
import { schedulerManifest } from './manifest.ts'
import type { ScheduleQuery, SchedulerCommand, SchedulerEvent, SchedulerReply } from './state/commands.ts'
import { REPORTS_PER_COMMIT_MIN, SchedulerMachine } from './state/scheduler-machine.ts'
import { TargetWatcher } from './target-watcher.ts'

/** The cron scheduler service. All schedules are stored in one partition. See docs/guides/scheduling.md. */
export const scheduler = defineService<
  SchedulerCommand,
  SchedulerEvent,
  SchedulerReply,
  ScheduleQuery,
  SchedulerMachine
>({
  ...schedulerManifest,
  codec: messagePackCodec(),
  sources: {
    ...schedulerManifest.sources,
    createDigest: (_topic, _partitionOf, isFineGrained) =>
      runMessageDigest(
        (queue) => (queue === null ? 0 : null),
        isFineGrained ? REPORTS_PER_COMMIT_MIN : undefined,
      ),
  },
  createMachine: (timerQueue, _tokenFloor, memory) => new SchedulerMachine(timerQueue, memory),
  startWorker: (machine, context, port) => new TargetWatcher(machine, context, port),
  routes(port) {
    const schedules = new SchedulerFacade(port)
    return [...scheduleRoutes(schedules), ...runRoutes(schedules)]
  },
})
