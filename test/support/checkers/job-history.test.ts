import { expect, it } from 'vitest'
import { JobHistory, type JobReport, type PlannedJob } from './job-history.ts'
import type { QueueLimits } from './job-limits.ts'

const id = '1'
const payload = { name: 'a', data: 'x' }
const DUE_MS = 100

/** Creates the history of one job that is leased with token 1. */
function leasedJob(finalState: PlannedJob['finalState'] = 'completed') {
  const history = new JobHistory()
  history.planned({ queue: 'q', payload, startMsMin: DUE_MS, finalState })
  const job = {
    history,
    lease(token: number, nowMs = DUE_MS, requestId = `take-${token}`) {
      history.requesting(requestId, nowMs)
      history.leased({ id, token, payload }, requestId, nowMs)
      return job
    },
    report(action: JobReport['action'], token: number, status = 'ok') {
      history.reporting({ id, token, action }, DUE_MS)(status)
      return job
    },
    end: (result: number) => history.checkFinal('a', { state: finalState, payload, result }),
    rules: () => history.violations().map(({ rule }) => rule),
  }
  return job.lease(1)
}

it('allows repeated takes and reports, and counts rejected stale reports', () => {
  const job = leasedJob().lease(1).report('fail', 1).lease(2).report('fail', 1)
  job.report('complete', 1, 'lease-lost').report('complete', 2).report('complete', 2).end(2)
  expect(job.rules()).toEqual([])
  expect(job.history.counts).toMatchObject({ leases: 2, completions: 1, staleReports: 1 })
})

it.each<[string, string, (job: ReturnType<typeof leasedJob>) => unknown]>([
  ['a missing job', 'lost', ({ history }) => history.checkFinal('a', null)],
  ['a second ID', 'duplicate-job', ({ history }) => history.acknowledged('a', '2')],
  [
    'a changed payload',
    'corrupt-payload',
    ({ history }) => history.leased({ id, token: 2, payload: { name: 'a', data: 'y' } }, 'take', DUE_MS),
  ],
  ['a start within the delay', 'early', (job) => job.lease(2, DUE_MS - 1)],
  ['one token for two workers', 'token-reused', (job) => job.lease(1, DUE_MS, 'other')],
  ['two completions', 'completed-twice', (job) => job.report('complete', 1).lease(2).report('complete', 2)],
  ['a lease after the completion', 'completed-twice', (job) => job.report('complete', 1).lease(2).end(2)],
  ['a stale completion', 'stale-accepted', (job) => job.lease(2).report('complete', 1)],
  ['a stale renewal', 'stale-accepted', (job) => job.report('renew', 1).lease(2).report('renew', 1)],
  ['a stored stale result', 'wrong-result', (job) => job.lease(2).end(1)],
  ['a stored rejected result', 'wrong-result', (job) => job.report('complete', 1, 'lease-lost').end(1)],
  ['a dead letter of a completed job', 'dead-letters', ({ history }) => history.checkDeadLetters([payload])],
])('detects %s', (_, rule, violate) => {
  const job = leasedJob()
  violate(job)
  expect(job.rules()).toEqual([rule])
})

it('detects a completion that is confirmed after a newer lease overtook it', () => {
  const job = leasedJob()
  const respond = job.history.reporting({ id, token: 1, action: 'complete' }, DUE_MS)
  job.lease(2)
  respond('ok')
  expect(job.rules()).toEqual(['completed-twice'])
})

it.each([0, 1, 2])('requires exactly one dead letter for a failed job (found: %i)', (count) => {
  const job = leasedJob('failed')
  job.history.checkDeadLetters(Array(count).fill(payload))
  expect(job.rules()).toEqual(count === 1 ? [] : ['dead-letters'])
})

it.each([
  [300, []],
  [200, ['early']],
])('checks a start at %i ms against a snooze', (nowMs, rules) => {
  const job = leasedJob()
  job.history.reporting({ id, token: 1, action: 'release', delay_ms: 200 }, DUE_MS)('ok')
  job.lease(2, nowMs).end(2)
  expect(job.rules()).toEqual(rules)
})

/** Runs a script such as `take a, lease a, renew a`, and returns the violated rules. All of it takes no time. */
function rulesOf(script: string, limits: QueueLimits, planOfB: Partial<PlannedJob> = {}): string[] {
  const history = new JobHistory()
  const payloadOf = (name: string) => ({ name, data: '' })
  for (const name of ['a', 'b']) {
    const plan = { queue: 'q', payload: payloadOf(name), startMsMin: 0, group: 'ann' }
    history.planned({ ...plan, finalState: 'completed', ...(name === 'b' && planOfB) })
  }
  let endPause = () => {}
  for (const step of script.split(', ')) {
    const [verb, id = '', status = 'ok'] = step.split(' ')
    if (verb === 'pause') endPause = history.paused('q')
    else if (verb === 'resume') endPause()
    else if (verb === 'take' || verb === 'lease') history.requesting(id, 0)
    else {
      const respond = history.reporting({ id, token: 1, action: verb as JobReport['action'] }, 0)
      if (status !== 'unanswered') respond(status)
    }
    if (verb === 'lease') history.leased({ id, token: 1, payload: payloadOf(id) }, id, 0)
  }
  history.checkLimits('q', limits)
  return history.violations().map(({ rule }) => rule)
}

const ONE = { concurrency: 1 }
const RATE = { limit: 1, window: '1s' } as const

it.each<[string, string[], QueueLimits, Partial<PlannedJob>?]>([
  ['lease a, lease b, renew a, complete b', ['concurrency'], ONE],
  ['lease a, lease b, renew a lease-lost, complete b', [], ONE],
  ['lease a, fail a unanswered, lease b, fail a, complete b', [], ONE],
  ['lease a, lease b, fail a, fail b', ['group-concurrency'], { group_concurrency: 1 }],
  ['lease a, lease b, fail a, fail b', [], { group_concurrency: 1 }, { group: 'bob' }],
  ['lease a, lease b', ['rate', 'group-rate'], { rate_limit: RATE, group_rate_limit: RATE }],
  ['pause, lease a, resume', ['started-while-paused'], {}],
  ['take a, pause, lease a, take b, resume, lease b', [], {}],
  ['lease a, lease b', ['dependency'], {}, { dependsOn: ['a'] }],
  ['lease a, complete a lease-lost, lease b', ['dependency'], {}, { dependsOn: ['a'] }],
  ['lease a, complete a unanswered, lease b', [], {}, { dependsOn: ['a'] }],
])('finds in "%s" the violations %j', (script, rules, limits, planOfB = {}) => {
  expect(rulesOf(script, limits, planOfB)).toEqual(rules)
})
