import type { EnqueuedJob, JobSummary, NewJob } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { navigate } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { showToast } from '../../ui/overlays.tsx'
import {
  applyTexts,
  DURATION,
  type Field,
  Fields,
  flagsOf,
  NUMBER,
  type Texts,
  textsOf,
} from '../definitions/definition-form.tsx'

const PAYLOAD: Field = {
  path: 'payload',
  label: 'Payload',
  codec: { format: JSON.stringify, parse: JSON.parse },
  rows: 6,
  required: true,
  hint: 'Any JSON value.',
}
const OPTIONS: readonly Field[] = [
  { path: 'delay_ms', label: 'Delay', flag: 'delay', codec: DURATION, placeholder: '0s' },
  { path: 'priority', label: 'Priority (0 to 9)', flag: 'priority', codec: NUMBER, placeholder: '0' },
  { path: 'deduplication_id', label: 'Deduplication ID', flag: 'deduplication-id' },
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
      fields={(form) => <Fields rows={[[PAYLOAD], OPTIONS]} form={form} />}
      command={(texts) =>
        cliCommand('job enqueue', [queue, texts['payload']!], { ...flagsOf(OPTIONS, texts, build(texts)) })
      }
      submit={(texts, header) =>
        api.POST('/v1/queues/{queue}/jobs', {
          params: { path: { queue }, header },
          body: build(texts),
          // Sends the payload as it was typed, because parsing has rounded its 64-bit integers.
          bodySerializer: ({ payload: _, ...options }) =>
            `{"payload":${texts['payload']},${JSON.stringify({ priority: 0, ...options }).slice(1)}`,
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

const CHANGES = {
  retry: {
    verb: 'Retry',
    states: ['failed', 'cancelled'],
    effect: 'A retried job returns to the queue with the same payload.',
    success: 'Retry requested',
  },
  cancel: {
    verb: 'Cancel',
    states: ['waiting', 'delayed', 'running'],
    effect: 'A running job stops when its worker next renews the lease.',
    success: 'Cancellation requested',
  },
}

interface JobsProps {
  readonly queue: string
  readonly jobs: readonly JobSummary[]
}

/** The buttons that retry and cancel jobs. Each skips the jobs whose state does not allow its change. */
export function JobChanges(props: JobsProps) {
  return (
    <>
      <JobChange {...props} change="retry" />
      <JobChange {...props} change="cancel" />
    </>
  )
}

function JobChange({ queue, jobs, change }: JobsProps & { readonly change: keyof typeof CHANGES }) {
  const { verb, states, effect, success } = CHANGES[change]
  const ids = jobs.filter(({ state }) => states.includes(state)).map(({ id }) => id)
  return (
    <Action
      label={`${verb} ${jobs.length === 1 ? 'job' : formatCount(ids.length, 'job')}`}
      description={effect}
      permission={['write', 'queue', queue]}
      disabledReason={
        ids.length === 0 ? `You can ${change} only jobs that are ${states.join(' or ')}.` : null
      }
      command={() => cliCommand(`job ${change}`, [queue, ...ids])}
      submit={(_, _header, sendEach) =>
        sendEach(ids, (id, header) =>
          api.POST(`/v1/queues/{queue}/jobs/{id}/${change}`, { params: { path: { queue, id }, header } }),
        )
      }
      success={success}
    />
  )
}
