import type { ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { DispatchCommand, JobReply } from './job-commands.ts'
import type { QueueEvent } from './queue-store.ts'

/** One step of a decision about a queue. `RunEvent` is the type of the events that change schedule runs. */
export type JobDecision<RunEvent = never> = ServiceDecision<DispatchCommand, QueueEvent | RunEvent, JobReply>

/** The steps of one atomic decision. The events of each step are applied before the generator continues. */
export type Steps<Result = void, RunEvent = never> = Generator<JobDecision<RunEvent>, Result, undefined>
