import { packedEvents } from '../../machine/system/packed-events.ts'
import { defineSystem } from '../../machine/system/system.ts'
import { RUNS_TOPIC } from '../../protocol/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import { SchedulerMachine } from './machine.ts'
import { schedulerRoutes } from './routes.ts'
import { runRoutes } from './run-routes.ts'
import type { SchedulerCommand, SchedulerEvent, SchedulerQuery, SchedulerReply } from './schedule-command.ts'
import { SCHEDULER_METRICS } from './scheduler-metrics.ts'
import { Schedules } from './schedules.ts'
import { workRoutes } from './work/work-routes.ts'

/** The scheduler: what runs when is in one partition. See docs/guides/scheduling.md. */
export const scheduler = defineSystem<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>({
  name: 'scheduler',
  partitionCount: 1,
  historyTopic: RUNS_TOPIC,
  callsTopic: WEBHOOK_CALLS_TOPIC,
  codec: packedEvents(),
  memorySplit: { responses: 8, fences: 1 },
  begin: (agenda, leastToken, { state }) => new SchedulerMachine(agenda, leastToken, state),
  withdrawalOf(command) {
    if (command.kind !== 'work' || command.work.kind !== 'take') return null
    const { worker, id } = command.work.ask
    return { kind: 'work', work: { kind: 'leave', worker, askId: id } }
  },
  metrics: SCHEDULER_METRICS,
  routes(port) {
    const schedules = new Schedules(port)
    return [...schedulerRoutes(schedules), ...runRoutes(schedules), ...workRoutes(schedules)]
  },
})
