import type { EnqueuedJob, JobSummary, NewJob } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { navigate, route } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { showToast } from '../../ui/overlays.tsx'
import {
  applyTexts,
  DURATION,
  type Field,
  Fields,
  flagsOf,
  JSON_VALUE,
  NUMBER,
  type Texts,
  textsOf,
} from '../definitions/definition-form.tsx'
import { JOB_STATES } from './job-status.tsx'

const PAYLOAD: Field = {
  path: 'payload',
  label: 'Payload',
  codec: JSON_VALUE,
  rows: 6,
  required: true,
  hint: 'Any JSON value.',
}
const OPTIONS: readonly Field[] = [
  { path: 'name', label: 'Name', flag: 'name', placeholder: 'Selects the handler' },
  { path: 'delay_ms', label: 'Delay', flag: 'delay', codec: DURATION, placeholder: '0s' },
  { path: 'run_at', label: 'Run at', flag: 'run-at', placeholder: '2027-01-31T09:00:00Z' },
  { path: 'priority', label: 'Priority (-255 to 255)', flag: 'priority', codec: NUMBER, placeholder: '0' },
  { path: 'deduplication_id', label: 'Deduplication ID', flag: 'deduplication-id' },
  { path: 'group', label: 'Group', flag: 'group' },
  { path: 'timeout_ms', label: 'Timeout per attempt', flag: 'timeout', codec: DURATION },
]

/** The button that adds a job to a queue. */
export function EnqueueJob({ queue }: { readonly queue: string }) {
  const canRead = useAllowed(['read', 'queue', queue])
  const build = (texts: Texts) => applyTexts<NewJob>([PAYLOAD, ...OPTIONS], texts, {})
  return (
    <Action<Texts, { data: EnqueuedJob }>
      label="Enqueue job"
      variant="primary"
      isWide
      permission={['write', 'queue', queue]}
      initial={{ payload: '{}', ...textsOf(OPTIONS, {}) }}
      fields={(form) => (
        <Fields rows={[[PAYLOAD], OPTIONS.slice(0, 3), OPTIONS.slice(3, 5), OPTIONS.slice(5)]} form={form} />
      )}
      command={(texts) =>
        cliCommand('job enqueue', [queue, texts['payload']!], { ...flagsOf(OPTIONS, texts, build(texts)) })
      }
      submit={(texts, header) =>
        api.POST('/v1/queues/{queue}/jobs', {
          params: { path: { queue }, header },
          body: build(texts),
        })
      }
      success="Job enqueued"
      onDone={(_, { data: { id, duplicate } }) => {
        if (duplicate) showToast(`No job was added, because job ${id} has the same deduplication ID.`)
        if (canRead) navigate(['queues', queue, id])
      }}
    />
  )
}

/** The changes that an operator can make to jobs. `label` takes a subject such as "3 jobs". */
export const CHANGES = {
  retry: {
    label: (subject: string) => `Retry ${subject}`,
    states: ['failed', 'cancelled'],
    effect: 'A retried job returns to the queue with the same payload.',
    success: 'Retry requested',
  },
  promote: {
    label: (subject: string) => `Run ${subject} now`,
    states: ['delayed'],
    effect: 'A delayed job becomes available to workers immediately.',
    success: 'Delay ended',
  },
  cancel: {
    label: (subject: string) => `Cancel ${subject}`,
    states: ['waiting', 'delayed', 'blocked', 'running'],
    effect: 'A running job stops within one lease. Jobs that depend on a cancelled job are cancelled too.',
    success: 'Cancellation requested',
  },
  delete: {
    label: (subject: string) => `Delete ${subject}`,
    states: JOB_STATES,
    effect: 'You cannot restore a deleted job. Jobs that still wait for it fail.',
    success: 'Deletion finished',
  },
}
export type JobChangeName = keyof typeof CHANGES
export const CHANGE_NAMES = Object.keys(CHANGES) as JobChangeName[]

interface JobsProps {
  readonly queue: string
  readonly jobs: readonly JobSummary[]
}

/** The buttons that change the given jobs. Each skips the jobs whose state does not allow its change. */
export function JobChanges(props: JobsProps) {
  return (
    <>
      {CHANGE_NAMES.map((change) => (
        <JobChange key={change} {...props} change={change} />
      ))}
    </>
  )
}

function JobChange({ queue, jobs, change }: JobsProps & { readonly change: JobChangeName }) {
  const { label, states, effect, success } = CHANGES[change]
  const ids = jobs.filter(({ state }) => states.includes(state)).map(({ id }) => id)
  const isDelete = change === 'delete'
  return (
    <Action
      label={label(jobs.length === 1 ? 'job' : formatCount(ids.length, 'job'))}
      description={effect}
      {...(isDelete && { variant: 'danger' })}
      permission={[isDelete ? 'delete' : 'write', 'queue', queue]}
      disabledReason={ids.length === 0 ? `This applies only to jobs that are ${states.join(' or ')}.` : null}
      command={() => cliCommand(`job ${change}`, [queue, ...ids])}
      submit={(_, _header, sendEach) =>
        sendEach(ids, async (id, header) => {
          const params = { path: { queue, id }, header }
          if (isDelete) await api.DELETE('/v1/queues/{queue}/jobs/{id}', { params })
          else await api.POST(`/v1/queues/{queue}/jobs/{id}/${change}`, { params })
        })
      }
      success={success}
      onDone={() => isDelete && route.value.segments.length > 2 && navigate(['queues', queue])}
    />
  )
}
