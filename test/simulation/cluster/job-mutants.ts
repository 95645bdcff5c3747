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
        'const { stage, delayMs, enqueuedMs, atMs } = job;',
        "const { stage, delayMs, enqueuedMs, atMs } = job; if (stage === 'completed') return { ...job, stage: 'waiting' };",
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
]
