/** The entry point of `millrace-client` on Node.js. See docs/guides/sdk-javascript.md. */
export {
  createClient,
  type Http,
  type HttpClient,
  HttpProblemError,
  type Paths,
  type Problem,
} from './client.ts'
export * from './errors.ts'
export type { Recorded, RecordedJob } from './fake/fake-broker.ts'
export { FakeMillrace } from './fake/fake-millrace.ts'
export type * from './generated/models.ts'
export type { AsJson } from './json-types.ts'
export { expressRateLimit, fastifyRateLimit, honoRateLimit, withRateLimit } from './middleware/frameworks.ts'
export type { RateLimitOptions } from './middleware/request-limiter.ts'
export { Millrace } from './millrace.ts'
export type { CounterValue } from './services/counters.ts'
export type { AttemptOutcome } from './services/job-attempt.ts'
export type { JobHandler, JobHandlers, JobHook } from './services/job-handlers.ts'
export type { BulkResult, EnqueueOptions, JobFilter, JobOptions } from './services/jobs.ts'
export type { Descriptor, LimitCheckResult } from './services/limits.ts'
export type { AcquiredLock, AcquireOptions } from './services/lock-claim.ts'
export type { Outbox } from './services/outbox.ts'
export { fromDrizzle, fromKnex, fromKysely, type OutboxConnection } from './services/outbox-connection.ts'
export type { RecordOptions } from './services/records.ts'
export { createTestJob, type RunningJob, type TestJob } from './services/running-job.ts'
export type { WebhookEvent } from './services/webhooks.ts'
export type { Worker, WorkerOptions } from './services/worker.ts'
export type { MillraceOptions } from './transport/options.ts'
