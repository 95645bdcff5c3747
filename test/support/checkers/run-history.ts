import type { Run } from '../../../sdk/javascript/src/generated/paths.ts'
import type { OverlapPolicy } from '../../../src/extensions/scheduler/definition.ts'

const ANY = Number.POSITIVE_INFINITY
/** How many runs each policy may buffer, and how many it may have in a queue. A terminated run ends with a delay. */
const LIMITS: Record<OverlapPolicy, readonly [buffered: number, started: number]> = {
  skip: [0, 1],
  buffer_one: [1, 1],
  buffer_all: [ANY, 1],
  cancel_other: [1, 1],
  terminate_other: [0, ANY],
  allow_all: [0, ANY],
}

/**
 * Yields the violations in the history of one schedule whose jobs no operator changes. Each run must end once and
 * have exactly one of `jobs`, unless it never left the scheduler. The overlap policy must hold after every record.
 */
export function* checkRunHistory(
  history: readonly Run[],
  jobs: readonly { readonly id: string; readonly run_id?: string | undefined }[],
  policy: OverlapPolicy,
): Generator<string, void, undefined> {
  const latest = new Map<string, Run>()
  const open = new Map<string, Run['state']>()
  const [bufferedMax, startedMax] = LIMITS[policy]
  for (const run of history) {
    const { run_id: id, state } = run
    if (latest.get(id)?.ended_at) yield `${id} became ${state} after it had ended`
    if (run.error?.includes('an earlier job')) yield `${id} was sent before the previous job had ended`
    if (state === 'cancelled' && !policy.endsWith('_other')) yield `${id} was cancelled under ${policy}`
    latest.set(id, run)
    if (run.ended_at === null) open.set(id, state)
    else open.delete(id)
    const bufferedCount = [...open.values()].filter((each) => each === 'buffered').length
    if (bufferedCount > bufferedMax || open.size - bufferedCount > startedMax)
      yield `${policy} allowed ${[...open]}`
  }
  const jobIds = new Map<string | undefined, string>()
  for (const { id, run_id: runId } of jobs) {
    if (jobIds.has(runId)) yield `${runId} has the jobs ${jobIds.get(runId)} and ${id}`
    jobIds.set(runId, id)
  }
  for (const { run_id: id, job_id: jobId, state, ended_at: endedAt } of latest.values()) {
    const isRight = jobId === null ? state === 'cancelled' && !jobIds.has(id) : jobId === jobIds.get(id)
    if (endedAt !== null && !isRight)
      yield `${id} is ${state} with the job ${jobId}, but its queue has ${jobIds.get(id)}`
  }
}
