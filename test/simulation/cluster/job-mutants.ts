import { edit, type Mutant } from '../../harness/mutant.ts'

/** A mutant of the job queues. `symptom` matches the rule that it must violate. */
export interface JobMutant extends Mutant {
  readonly symptom: RegExp
}

const JOBS = 'src/extensions/jobs/state'

/** The cluster simulator and the crash harness must both detect each of these mutants. */
export const JOB_MUTANTS: readonly JobMutant[] = [
  {
    name: 'jobs: a report with a stale token is accepted',
    symptom: /stale-accepted/,
    edits: [edit(`${JOBS}/job-leases.js`, '!isHeldBy(lease, user, token)', 'false')],
  },
  {
    name: 'jobs: a completed job runs again after a failover',
    symptom: /completed-twice/,
    edits: [
      edit(
        `${JOBS}/queue-maintenance.js`,
        'function clampTimes(job, wallMs) {',
        "function clampTimes(job, wallMs) { if (job.stage === 'completed') return { ...job, stage: 'waiting' };",
      ),
    ],
  },
  {
    name: 'jobs: the log is trimmed before live payloads are relocated',
    symptom: /corrupt-payload|wrong-result/,
    edits: [edit('src/state-machine/service/values/value-store.js', 'if (!this.#hasValues)', 'if (true)')],
  },
  {
    name: 'jobs: a checkpoint omits waiting jobs',
    symptom: /lost|duplicate-job/,
    edits: [
      edit(
        `${JOBS}/queue-store.js`,
        'yield event;',
        "yield { ...event, rows: encodeJobs(jobs.filter(({ stage }) => stage !== 'waiting')) };",
      ),
    ],
  },
  {
    name: 'jobs: a finished job loses its deduplication ID within the window',
    symptom: /duplicate-job/,
    edits: [edit(`${JOBS}/deduplication.js`, 'wallMs < windowEndMs(job, settings)', 'false')],
  },
  {
    name: 'jobs: a delay ends a second early',
    symptom: /early/,
    edits: [edit(`${JOBS}/job-enqueue.js`, 'atMs: wallMs + delayMs', 'atMs: wallMs + delayMs - 1000')],
  },
  {
    name: 'jobs: only the first dead letter of a batch is written',
    symptom: /dead-letters/,
    edits: [edit(`${JOBS}/job-dead-letters.js`, ')), effects }', ')), effects: effects.slice(0, 1) }')],
  },
  {
    name: 'jobs: the concurrency limit ignores the leases of the previous leader',
    symptom: /(?<!group-)concurrency/,
    edits: [
      edit(
        `${JOBS}/queue-maintenance.js`,
        'return recoveryTimer(queue, 0);',
        'queue.leases.inherited = this.#queues.leaseIndex.lastToken; return recoveryTimer(queue, 0);',
      ),
      edit(
        `${JOBS}/limits/start-limits.js`,
        'leases.size',
        '[...leases.values()].filter(({ token }) => token > (leases.inherited ?? 0)).length',
      ),
    ],
  },
  {
    name: "jobs: a group's concurrency limit ignores its running jobs",
    symptom: /group-concurrency/,
    edits: [edit(`${JOBS}/limits/start-limits.js`, 'concurrency - group.runningCount', 'concurrency')],
  },
  {
    name: 'jobs: the starts of a group do not count towards its rate limit',
    symptom: /group-rate/,
    edits: [edit(`${JOBS}/job-leases.js`, "'group_rate_limit', groups,", "'group_rate_limit', [],")],
  },
  {
    name: 'jobs: a paused queue grants leases',
    symptom: /started-while-paused/,
    edits: [edit(`${JOBS}/leases/work-dispatcher.js`, 'stored.isPaused', 'false')],
  },
  {
    name: 'jobs: a job does not wait for a running dependency',
    symptom: /dependency/,
    edits: [
      edit(
        `${JOBS}/dependencies/resolve-dependencies.js`,
        "state !== 'completed';",
        "state !== 'completed' && state !== 'running';",
      ),
    ],
  },
  {
    name: 'jobs: an at-most-once job starts again after a release',
    symptom: /started-twice/,
    edits: [edit(`${JOBS}/job-leases.js`, 'isSafeToRepeat = false', 'isSafeToRepeat = true')],
  },
  {
    name: 'jobs: a snooze has no delay',
    symptom: /snooze/,
    edits: [edit(`${JOBS}/job-leases.js`, 'report.delayMs ?? 0', '0')],
  },
]
